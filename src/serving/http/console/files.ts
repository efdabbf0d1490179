/** The files of the console's page, as the build has left them. Nothing is kept in memory: browsers keep them, all but the page itself. */
import { createHash } from "node:crypto";
import { readFile } from "node:fs/promises";
import type { IncomingMessage, ServerResponse } from "node:http";
import { join } from "node:path";
import { installedFile } from "../../../base/installed-system.ts";
import { answer, answerError, answerNotFound, decideHeaders, type FlatHeaders } from "../answers.ts";
import { consoleHeaders } from "./door.ts";

const PAGE: FlatHeaders = ["Content-Type", "text/html; charset=utf-8", "Cache-Control", "no-store", "Vary", "Accept-Encoding"];
/** Their names change with what is in them. */
const FOR_GOOD: FlatHeaders = ["Cache-Control", "public, max-age=31536000, immutable", "Vary", "Accept-Encoding"];

const TYPES: Readonly<Record<string, string>> = {
  js: "text/javascript; charset=utf-8",
  css: "text/css; charset=utf-8",
  svg: "image/svg+xml",
  png: "image/png",
  ico: "image/x-icon",
  json: "application/json",
  txt: "text/plain; charset=utf-8",
};

const ENCODINGS = [
  ["br", ".br"],
  ["gzip", ".gz"],
] as const;

const PAGE_FILE = "index.html";

/** In the package that this code is of. */
const INSTALLED = "dist/console";

export class ConsoleFiles {
  readonly #folder: string | undefined;

  /** @param folder default: the one that is installed. */
  constructor(folder: string | undefined) {
    this.#folder = folder;
  }

  async page(req: IncomingMessage, res: ServerResponse): Promise<void> {
    const page = await this.#read(PAGE_FILE);
    if (page !== undefined) {
      const text = Buffer.from(page).toString("utf8");
      decideHeaders(res, consoleHeaders({ scripts: hashesOf(text, "script"), styles: hashesOf(text, "style") }));
      const packed = await this.#packed(PAGE_FILE, req);
      answer(req, res, 200, packed === undefined ? PAGE : [...PAGE, "Content-Encoding", packed.encoding], packed?.content ?? page);
    } else
      answerError(
        req,
        res,
        503,
        `The console's page is missing from this installation: there is no ${join(this.#folder ?? INSTALLED, PAGE_FILE)}. "npm run build" makes it.`,
      );
  }

  async asset(name: string, req: IncomingMessage, res: ServerResponse): Promise<void> {
    const type = /^[\w-][\w.-]*\.(\w+)$/.exec(name)?.[1];
    const contentType = type === undefined ? undefined : TYPES[type];
    if (contentType === undefined) {
      answerNotFound(req, res);
      return;
    }
    const path = join("assets", name);
    const headers = ["Content-Type", contentType, ...FOR_GOOD];
    const packed = await this.#packed(path, req);
    if (packed !== undefined) {
      answer(req, res, 200, [...headers, "Content-Encoding", packed.encoding], packed.content);
      return;
    }
    const file = await this.#read(path);
    if (file === undefined) answerNotFound(req, res);
    else answer(req, res, 200, headers, file);
  }

  /** As the build has compressed it, if the browser takes that. */
  async #packed(path: string, req: IncomingMessage): Promise<{ readonly encoding: string; readonly content: Uint8Array } | undefined> {
    for (const [encoding, ending] of ENCODINGS) {
      const content = accepts(req, encoding) ? await this.#read(path + ending) : undefined;
      if (content !== undefined) return { encoding, content };
    }
    return undefined;
  }

  async #read(path: string): Promise<Uint8Array | undefined> {
    return this.#folder === undefined ? installedFile(join(INSTALLED, path)) : await read(join(this.#folder, path));
  }
}

/** Of what stands in the page itself, as a policy names it. */
function hashesOf(page: string, element: "script" | "style"): string {
  const contents = Array.from(page.matchAll(new RegExp(`<${element}>([^]*?)</${element}>`, "g")), ([, content = ""]) => content);
  return contents.map((content) => ` 'sha256-${createHash("sha256").update(content).digest("base64")}'`).join("");
}

/** Undefined if there is no such file. */
async function read(path: string): Promise<Uint8Array | undefined> {
  try {
    return await readFile(path);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "ENOENT" || code === "ENOTDIR" || code === "EISDIR") return undefined;
    throw error;
  }
}

function accepts(req: IncomingMessage, encoding: string): boolean {
  const offered = String(req.headers["accept-encoding"] ?? "");
  return offered.split(",").some((one) => one.trim().split(";")[0] === encoding && !/;\s*q=0(\.0*)?\s*$/.test(one));
}
