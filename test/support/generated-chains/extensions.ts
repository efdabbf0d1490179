/** The extensions of generated certificates. */
import type { Choices } from "./choices.ts";
import { alternativeName, NAME_KINDS, type NameKind, nameConstraints } from "./names.ts";
import { hex, nested, oid, sequence, text, type Value } from "./tree.ts";

/**
 * Each chain varies one topic heavily and the others rarely, so that one rule decides its verdict.
 */
export const TOPICS = [
  "keys",
  "validity",
  "usage",
  "paths",
  "names",
  "names",
  "names",
  "policies",
  "policies",
  "extensions",
  "subject",
  "damage",
  "damage",
] as const;
export type Topic = (typeof TOPICS)[number];

export interface Plan {
  readonly choose: Choices;
  readonly topic: Topic;
  readonly nameKind: NameKind;
  /** Whether to depart from the ordinary in this topic now. */
  varies(topic: Topic): boolean;
}

const USAGES = ["1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.2", "2.5.29.37.0", "1.3.6.1.5.5.7.3.3", "1.3.6.1.4.1.311.10.3.3"];
const LARGE_OID = "2.25.329800735698586629295641978511506172918";
const POLICIES = ["2.5.29.32.0", "1.2.3", "1.2.3", "1.2.4", LARGE_OID];
const COUNTS = ["00", "00", "00", "01", "01", "02"];
const ODD_COUNTS = ["ff", "7fffffffffffffff", "00ffffffffffffffff"];

export function extensionsOf(plan: Plan, isCa: boolean): Value[] {
  const { choose, topic } = plan;
  const list: Value[] = [];
  const add = (id: string, value: Value, critical = choose.oneIn(2)): void => {
    list.push(sequence(oid(id), ...(critical ? [hex(0x01, "ff")] : []), nested(0x04, value)));
  };
  // Damage needs something to hit.
  const has = (part: Topic): boolean => plan.varies(part) || (topic === "damage" && choose.oneIn(3));
  const count = (tag: number): Value => hex(tag, choose.of(choose.oneIn(15) ? ODD_COUNTS : COUNTS));
  const policy = (): Value => oid(choose.of(POLICIES));

  if (plan.varies("paths")) {
    if (!choose.oneIn(8)) add("2.5.29.19", sequence(hex(0x01, choose.oneIn(8) ? "00" : "ff"), count(0x02)));
  } else if (isCa) add("2.5.29.19", sequence(hex(0x01, "ff")));
  if (has("usage")) add("2.5.29.15", hex(0x03, choose.of(["0204", "0284", "0106", "0780", "00", "070080", "06000040"])));
  if (has("usage")) add("2.5.29.37", sequence(...choose.several(3, () => oid(choose.oneIn(30) ? LARGE_OID : choose.of(USAGES)))));

  const names = isCa ? [] : [text(0x82, "example.com")];
  if (isCa ? has("names") && choose.oneIn(4) : topic === "names" || has("names"))
    names.push(...choose.several(2, () => alternativeName(choose.oneIn(6) ? choose.of(NAME_KINDS) : plan.nameKind, choose)));
  if (names.length > 0) add("2.5.29.17", sequence(...names));
  if (isCa && has("names")) add("2.5.29.30", nameConstraints(plan.nameKind, choose));

  if (topic === "policies" ? !choose.oneIn(8) : has("policies")) {
    const named = choose.several(3, () => choose.of(POLICIES));
    add("2.5.29.32", sequence(...[...(choose.oneIn(20) ? named : new Set(named))].map((id) => sequence(oid(id)))));
  }
  if (has("policies")) add("2.5.29.36", sequence(...choose.of([[0x80], [0x80], [0x81], [0x80, 0x81]]).map(count)));
  if (has("policies") && choose.oneIn(2)) add("2.5.29.33", sequence(...choose.several(2, () => sequence(policy(), policy()))));
  if (has("policies") && choose.oneIn(2)) add("2.5.29.54", count(0x02));

  const url = (): Value => text(0x86, "http://example.com/a");
  const others: readonly (readonly [string, () => Value])[] = [
    ["2.5.29.14", () => hex(0x04, choose.of(["01", "02"]))],
    ["2.5.29.35", () => sequence(hex(0x80, choose.of(["01", "02"])))],
    ["2.5.29.31", () => sequence(sequence(nested(0xa0, choose.oneIn(8) ? nested(0xa1) : nested(0xa0, url(), url()))))],
    ["1.3.6.1.5.5.7.1.1", () => sequence(sequence(oid("1.3.6.1.5.5.7.48.1"), url()))],
    [choose.of(["1.2.3.4", "2.5.29.18", "2.5.29.19", "1.2.2147483647", "1.2.2147483648"]), () => sequence()],
  ];
  for (const [id, make] of others) if (has("extensions")) add(id, make(), topic === "extensions" && choose.oneIn(8));
  return list;
}
