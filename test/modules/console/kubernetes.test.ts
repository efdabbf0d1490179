/**
 * `test/golden/kubernetes`: objects as an API server of 1.37 keeps them, and as YAML, both written
 * by Kubernetes' own serializers.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { parse } from "yaml";
import { fromArray } from "../../../src/console/ui/bytes/byte-text.ts";
import { readObject } from "../../../src/console/ui/kubernetes/object.ts";

const GOLDEN = join(import.meta.dirname, "../../golden/kubernetes");

describe("Kubernetes' objects in the console", () => {
  for (const name of readdirSync(GOLDEN).filter((file) => file.endsWith(".yaml"))) {
    it(`reads ${name} as kubectl shows it`, () => {
      const stored = readFileSync(join(GOLDEN, name.replace(".yaml", ".bin")));
      // Digits of long numbers are compared, too.
      const options = { intAsBigInt: true };
      const expected = parse(readFileSync(join(GOLDEN, name), "utf8"), options);
      delete expected.metadata.managedFields;
      expect(parse(readObject(fromArray(stored)) ?? "", options)).toEqual(withoutNothing(expected));
    });
  }

  it("reports an unknown kind and corrupt bytes", () => {
    const stored = readFileSync(join(GOLDEN, "lease.bin"));
    expect(readObject(fromArray(Buffer.from(stored.toString("latin1").replace("Lease", "Leash"), "latin1")))).toBeUndefined();
    expect(() => readObject(fromArray(stored.subarray(0, -8)))).toThrow(RangeError);
  });
});

/**
 * A time that is not known is null there, and left out here; so are lists without anything in them.
 */
function withoutNothing(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutNothing);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).flatMap(([name, one]) =>
      one === null || (Array.isArray(one) && one.length === 0) ? [] : [[name, withoutNothing(one)]],
    ),
  );
}
