/**
 * The real command in real processes, in a directory of their own. Use one set for a file of tests,
 * and its hooks.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect } from "vitest";
import { SERVER } from "../support/built.ts";

export const READY_MS = 20_000;

export interface Member {
  readonly child: ChildProcess;
  readonly ended: Promise<{ code: number | null; signal: string | null }>;
  readonly stdout: () => string;
  readonly lines: () => Record<string, unknown>[];
}

export class Commands {
  readonly directory = mkdtempSync(join(tmpdir(), "holdfast-cli-"));
  readonly #running = new Set<Member>();

  /** What the environment says of etcd and of systemd is not inherited. */
  run(words: readonly string[], environment: Readonly<Record<string, string>> = {}): Member {
    const inherited = Object.entries(process.env).filter(([name]) => !/^(ETCD_|UV_THREADPOOL_SIZE$|NOTIFY_SOCKET$|WATCHDOG_)/.test(name));
    const child = spawn(process.execPath, [SERVER, ...words], {
      cwd: this.directory,
      env: { ...Object.fromEntries(inherited), ...environment },
      stdio: ["ignore", "pipe", "pipe"],
    });
    let stdout = "";
    let stderr = "";
    child.stdout?.setEncoding("utf8").on("data", (text: string) => {
      stdout += text;
    });
    child.stderr?.setEncoding("utf8").on("data", (text: string) => {
      stderr += text;
    });
    const member: Member = {
      child,
      ended: once(child, "close").then(([code, signal]) => {
        this.#running.delete(member);
        return { code: code as number | null, signal: signal as string | null };
      }),
      stdout: () => stdout,
      lines: () =>
        stderr
          .split("\n")
          .flatMap((line) => (line === "" ? [] : [line.startsWith("{") ? (JSON.parse(line) as Record<string, unknown>) : { plain: line }])),
    };
    this.#running.add(member);
    return member;
  }

  /** Until a line of its log says `message`. */
  async said(member: Member, message: string): Promise<void> {
    await expect
      .poll(
        () => {
          if (!this.#running.has(member)) throw new Error(`ended early: ${JSON.stringify(member.lines())}`);
          return member.lines().some((line) => line.msg === message);
        },
        { timeout: READY_MS, interval: 20 },
      )
      .toBe(true);
  }

  async ready(member: Member): Promise<void> {
    await this.said(member, "ready to serve client requests");
  }

  /** After each test. */
  async killAll(): Promise<void> {
    for (const member of this.#running) {
      member.child.kill("SIGKILL");
      await member.ended;
    }
  }

  /** After the last one. */
  remove(): void {
    rmSync(this.directory, { recursive: true, force: true });
  }
}
