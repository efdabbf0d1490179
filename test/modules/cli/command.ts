/**
 * The real command in real processes, in a directory of their own. Use one set for a file of tests,
 * and its hooks.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect } from "vitest";
import { SERVER } from "../../support/built.ts";
import { Program } from "../../support/program.ts";

export const READY_MS = 20_000;

export class Member extends Program {
  /** The log so far. */
  lines(): Record<string, unknown>[] {
    const lines = this.stderr.split("\n").filter((line) => line !== "");
    return lines.map((line) => (line.startsWith("{") ? (JSON.parse(line) as Record<string, unknown>) : { plain: line }));
  }
}

export class Commands {
  readonly directory = mkdtempSync(join(tmpdir(), "holdfast-cli-"));
  readonly #started: Member[] = [];

  /** What the environment says of etcd and of systemd is not inherited. */
  run(words: readonly string[], environment: Readonly<Record<string, string>> = {}): Member {
    const inherited = Object.entries(process.env).filter(([name]) => !/^(ETCD_|UV_THREADPOOL_SIZE$|NOTIFY_SOCKET$|WATCHDOG_)/.test(name));
    const env = { ...Object.fromEntries(inherited), ...environment };
    const member = new Member([process.execPath, SERVER, ...words], { cwd: this.directory, env });
    this.#started.push(member);
    return member;
  }

  /** Until a line of its log says `message`. */
  async said(member: Member, message: string): Promise<void> {
    await member.prints(`"msg":${JSON.stringify(message)}`, READY_MS);
    expect(member.ending, member.stderr).toBeUndefined();
  }

  async ready(member: Member): Promise<void> {
    await this.said(member, "ready to serve client requests");
  }

  /** After each test. */
  async killAll(): Promise<void> {
    for (const member of this.#started.splice(0)) await member.kill();
  }

  /** After the last one. */
  remove(): void {
    rmSync(this.directory, { recursive: true, force: true });
  }
}
