/**
 * Decrypts with an age plugin, such as that of a hardware key. This is the client's side of the
 * `identity-v1` state machine (c2sp.org/age-plugin). It runs the plugin once for each object.
 */
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { ArchiveError, messageOf } from "../errors.ts";

/** How a plugin reaches the person who runs the restore. */
export interface PluginUser {
  show(message: string): void;
  /** Undefined without a terminal. */
  readSecret(prompt: string): Promise<string | undefined>;
}

interface Stanza {
  readonly args: readonly string[];
  readonly body: Uint8Array;
}

/** The name is part of a program's name, so it must not be a path. */
const IDENTITY = /^AGE-PLUGIN-([A-Z0-9._+-]+)-1[A-Z0-9]+$/;
const LINE_CHARACTERS = 64;
const BODY_CHARACTERS_MAX = 64 * 1024;
/** Enough to find the key and to enter its PIN. */
const TIMEOUT_MS = 300_000;

export function isPluginIdentity(line: string): boolean {
  return IDENTITY.test(line);
}

export class PluginIdentity {
  readonly #identity: string;
  readonly #program: string;
  readonly #user: PluginUser;
  /** By prompt, so that a restore asks for a PIN only once. */
  readonly #secrets = new Map<string, string | undefined>();
  /** A device serves one request at a time. A failure is final, so that a wrong PIN cannot lock it. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(identity: string, user: PluginUser) {
    this.#identity = identity;
    this.#program = `age-plugin-${IDENTITY.exec(identity)?.[1]?.toLowerCase()}`;
    this.#user = user;
  }

  /** Null if no stanza is for this identity. @throws ArchiveError */
  unwrapFileKey(stanzas: readonly Stanza[]): Promise<Uint8Array | null> {
    const key = this.#last.then(() => this.#run(stanzas));
    this.#last = key;
    return key;
  }

  async #run(stanzas: readonly Stanza[]): Promise<Uint8Array | null> {
    const child = spawn(this.#program, ["--age-plugin=identity-v1"], { stdio: ["pipe", "pipe", "inherit"], timeout: TIMEOUT_MS });
    const ended = new Promise<string>((resolve) => {
      child.once("error", (error) => resolve(`cannot be started (${messageOf(error)}): install it in a directory of PATH`));
      child.once("close", (status, signal) => resolve(`ended with ${signal ?? `status ${status}`} before it had responded`));
    });
    // `ended` reports why the plugin no longer reads.
    child.stdin.on("error", () => undefined);
    const send = (args: readonly string[], body?: Uint8Array | string): void => void child.stdin.write(encode(args, body));
    try {
      send(["add-identity", this.#identity]);
      for (const { args, body } of stanzas) send(["recipient-stanza", "0", ...args], body);
      send(["done"]);
      let key: Uint8Array | null = null;
      for await (const { args, body } of decode(createInterface({ input: child.stdout }))) {
        const text = Buffer.from(body).toString();
        if (args[0] === "done") return key;
        if (args[0] === "error") throw new ArchiveError(`${this.#program} failed: ${text}`);
        if (args[0] === "file-key") key = body;
        send(...(await this.#respond(args[0], text)));
      }
      throw new ArchiveError(`${this.#program} ${await ended}`);
    } finally {
      child.kill();
    }
  }

  async #respond(command: string | undefined, text: string): Promise<[args: string[], body?: string]> {
    if (command === "file-key") return [["ok"]];
    if (command === "msg") {
      this.#user.show(`${this.#program}: ${text}`);
      return [["ok"]];
    }
    if (command === "confirm" || command === "request-public") return [["fail"]];
    if (command !== "request-secret") return [["unsupported"]];
    if (!this.#secrets.has(text)) this.#secrets.set(text, await this.#user.readSecret(`${text} `));
    const secret = this.#secrets.get(text);
    return secret === undefined ? [["fail"]] : [["ok"], secret];
  }
}

/** The body ends with its first short line, which may be empty. */
function encode(args: readonly string[], body: Uint8Array | string = ""): string {
  const text = Buffer.from(body).toString("base64").replace(/=+$/, "");
  return `-> ${args.join(" ")}\n${text.replace(new RegExp(`.{${LINE_CHARACTERS}}`, "g"), "$&\n")}\n`;
}

async function* decode(lines: AsyncIterable<string>): AsyncGenerator<Stanza, void, undefined> {
  let args: string[] | undefined;
  let text = "";
  for await (const line of lines) {
    if (args === undefined ? !line.startsWith("-> ") : text.length > BODY_CHARACTERS_MAX) {
      throw new ArchiveError("the plugin does not follow age's plugin protocol");
    }
    if (args === undefined) {
      args = line.slice("-> ".length).split(" ");
      continue;
    }
    text += line;
    if (line.length === LINE_CHARACTERS) continue;
    yield { args, body: Buffer.from(text, "base64") };
    [args, text] = [undefined, ""];
  }
}
