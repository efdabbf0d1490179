/**
 * Serves the console's built files. They are not cached in memory, since browsers cache everything
 * except the HTML page.
 */
import { createHash } from "node:crypto";
import { readFile } from "node:fs/promises";
import type { IncomingMessage, ServerResponse } from "node:http";
import { join } from "node:path";
import { installedFile } from "../../../base/system/installed.ts";
import { answer, answerError, answerNotFound, decideHeaders, type FlatHeaders } from "../answers.ts";
import { consoleHeaders } from "./router.ts";

const PAGE: FlatHeaders = ["Content-Type", "text/html; charset=utf-8", "Cache-Control", "no-store", "Vary", "Accept-Encoding"];
/** Asset names contain a content hash, so assets can be cached indefinitely. */
const IMMUTABLE: FlatHeaders = ["Cache-Control", "public, max-age=31536000, immutable", "Vary", "Accept-Encoding"];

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

/** Relative to the package root. */
const INSTALLED = "dist/console";

export class ConsoleFiles {
  readonly #folder: string | undefined;

  /** @param folder defaults to the folder in the installed package */
  constructor(folder: string | undefined) {
    this.#folder = folder;
  }

  async page(req: IncomingMessage, res: ServerResponse): Promise<void> {
    const page = await this.#read(PAGE_FILE);
    if (page !== undefined) {
      const text = Buffer.from(page).toString("utf8");
      decideHeaders(res, consoleHeaders({ scripts: hashesOf(text, "script"), styles: hashesOf(text, "style") }));
      const packed = await this.#precompressed(PAGE_FILE, req);
      answer(req, res, 200, packed === undefined ? PAGE : [...PAGE, "Content-Encoding", packed.encoding], packed?.content ?? page);
    } else
      answerError(
        req,
        res,
        503,
        `The console's page is missing from this installation: ${join(this.#folder ?? INSTALLED, PAGE_FILE)} does not exist. Run "npm run build" to create it.`,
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
    const headers = ["Content-Type", contentType, ...IMMUTABLE];
    const packed = await this.#precompressed(path, req);
    if (packed !== undefined) {
      answer(req, res, 200, [...headers, "Content-Encoding", packed.encoding], packed.content);
      return;
    }
    const file = await this.#read(path);
    if (file === undefined) answerNotFound(req, res);
    else answer(req, res, 200, headers, file);
  }

  /** Returns the precompressed variant of the file, if the browser accepts one. */
  async #precompressed(
    path: string,
    req: IncomingMessage,
  ): Promise<{ readonly encoding: string; readonly content: Uint8Array } | undefined> {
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

/** The hashes of the page's inline scripts or styles, in Content-Security-Policy syntax. */
function hashesOf(page: string, element: "script" | "style"): string {
  const contents = Array.from(page.matchAll(new RegExp(`<${element}>([^]*?)</${element}>`, "g")), ([, content = ""]) => content);
  return contents.map((content) => ` 'sha256-${createHash("sha256").update(content).digest("base64")}'`).join("");
}

/** Returns undefined if the file does not exist. */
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
