/** Encryption to public keys in the age format. Import this file only when it is needed. */
import { readFile } from "node:fs/promises";
import { Decrypter, Encrypter, generateX25519Identity, identityToRecipient } from "age-encryption";
import { ArchiveError, messageOf } from "../errors.ts";
import { isPluginIdentity, PluginIdentity, type PluginUser } from "./age-plugin.ts";
import type { Cipher } from "./object.ts";

/** @throws ArchiveError for an invalid key */
export function encryptTo(recipients: readonly string[]): Cipher {
  const encrypter = new Encrypter();
  for (const recipient of recipients) {
    try {
      encrypter.addRecipient(recipient);
    } catch (error) {
      throw new ArchiveError(`--backup-recipient ${recipient} is not a valid age public key: ${messageOf(error)}`, { cause: error });
    }
  }
  return async function* (chunks) {
    yield* await encrypter.encrypt(streamOf(chunks));
  };
}

/**
 * `file` is an identity file, as `age-keygen` writes it. The identities of plugins are used only with
 * a `user`, and after the ordinary keys. @throws ArchiveError if it is no such file
 */
export async function decryptWith(file: string, user?: PluginUser): Promise<Cipher> {
  const text = await readFile(file, "utf8");
  const decrypter = new Decrypter();
  const lines = text.split("\n").map((line) => line.trim());
  const identities = lines.filter((line) => line !== "" && !/^(#|AGE-PLUGIN-)/.test(line));
  const plugins = user === undefined ? [] : lines.filter(isPluginIdentity).map((line) => new PluginIdentity(line, user));
  const all = [...identities, ...plugins];
  try {
    for (const identity of all.length === 0 ? [""] : all) decrypter.addIdentity(identity);
  } catch {
    // The library's message may quote the key.
    throw new ArchiveError(`${file} is not an age identity file: it must hold lines that start with AGE-SECRET-KEY-`);
  }
  return async function* (chunks) {
    yield* await decrypter.decrypt(streamOf(chunks)).catch((error: unknown) => {
      throw new ArchiveError(`the keys in ${file} do not decrypt the backup: ${messageOf(error)}`, { cause: error });
    });
  };
}

export async function generateKeys(): Promise<{ readonly identity: string; readonly recipient: string }> {
  const identity = await generateX25519Identity();
  return { identity, recipient: await identityToRecipient(identity) };
}

/** Reads no further ahead than its reader, and leaves `chunks` open when it is canceled. */
function streamOf(chunks: AsyncIterable<Uint8Array>): ReadableStream<Uint8Array> {
  const source = chunks[Symbol.asyncIterator]();
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    const next = await source.next();
    if (next.done === true) controller.close();
    else controller.enqueue(next.value);
  };
  return new ReadableStream({ pull }, { highWaterMark: 0 });
}
