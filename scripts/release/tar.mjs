/** Writes reproducible tar archives: sorted names, numeric owners and a fixed timestamp. */
import { gzipSync } from "node:zlib";

const BLOCK_BYTES = 512;
/** 1 January 2020, in seconds: before everything that is compared with it. */
export const TIME = 1_577_836_800;

/**
 * `files`: by path without a leading slash, `{ bytes | text, mode, owner }` or `{ link }`.
 * Directories are made for them; a path that ends with a slash is one, too.
 * @returns {Buffer}
 */
export function tarOf(files, { prefix = "" } = {}) {
  const directories = new Set();
  for (const path of Object.keys(files)) {
    const parts = path.split("/");
    for (let depth = 1; depth < parts.length; depth += 1) directories.add(`${parts.slice(0, depth).join("/")}/`);
  }
  const all = { ...Object.fromEntries([...directories].map((path) => [path, { mode: 0o755 }])), ...files };
  const blocks = [];
  for (const path of Object.keys(all).sort()) {
    const { bytes, text, mode = 0o644, link, owner = 0 } = all[path];
    const body = bytes ?? Buffer.from(text ?? "");
    blocks.push(header(`${prefix}${path}`, { bytes: body.length, mode: link === undefined ? mode : 0o777, link, owner }), body);
    blocks.push(Buffer.alloc(-body.length & (BLOCK_BYTES - 1)));
  }
  return Buffer.concat([...blocks, Buffer.alloc(2 * BLOCK_BYTES)]);
}

/** The same again from the same: no name and no time in its head. */
export function compressed(bytes) {
  return gzipSync(bytes, { level: 6 });
}

function header(path, { bytes, mode, link, owner }) {
  if (Buffer.byteLength(path) > 100) throw new Error(`too long for an archive: ${path}`);
  const block = Buffer.alloc(BLOCK_BYTES);
  const number = (value, at, length) => block.write(`${value.toString(8).padStart(length - 1, "0")}\0`, at, "latin1");
  block.write(path, 0);
  number(mode, 100, 8);
  number(owner, 108, 8);
  number(owner, 116, 8);
  number(bytes, 124, 12);
  number(TIME, 136, 12);
  block.write("        ", 148);
  block.write(link !== undefined ? "2" : path.endsWith("/") ? "5" : "0", 156);
  if (link !== undefined) block.write(link, 157);
  block.write("ustar\x0000", 257, "latin1");
  if (owner === 0) for (const at of [265, 297]) block.write("root", at);
  const sum = block.reduce((total, byte) => total + byte, 0);
  block.write(`${sum.toString(8).padStart(6, "0")}\0 `, 148, "latin1");
  return block;
}
