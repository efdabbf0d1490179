/**
 * etcd's own Go client against a whole member: the program in go-client/ says PASS for each thing
 * that programs do with etcd. What takes long is left out without HOLDFAST_TESTS=full; `npm run
 * suite -- foreign` runs all of it, against a real etcd too.
 */
import { expect, it } from "vitest";
import { testMember } from "../../modules/transports/grpc/member.ts";
import { IS_FULL } from "../../support/amounts.ts";
import { goProgram, runGo } from "./go-program.ts";

const PORT = 22200;
const MINUTES = 60_000;

it(
  "etcd's Go client passes its checks against holdfast",
  async ({ skip }) => {
    const found = goProgram({ download: false });
    if ("missing" in found) return skip(`the Go client is not tried: ${found.missing} (npm run suite -- foreign would fetch them)`);
    await using member = await testMember(PORT);
    const words = [
      "check",
      ...(IS_FULL ? [] : ["-short"]),
      "-callers",
      "20",
      "-numbers",
      "5",
      "-endpoints",
      member.url.replace("http://", ""),
    ];
    const { code, lines } = await runGo(found.program, words).ended;
    expect(lines.filter((line) => line.startsWith("FAIL "))).toEqual([]);
    expect(lines.at(-1)).toMatch(/^\d+ passed, 0 failed$/);
    expect(lines.filter((line) => line.startsWith("PASS ")).length).toBeGreaterThan(30);
    expect(code).toBe(0);
  },
  10 * MINUTES,
);
