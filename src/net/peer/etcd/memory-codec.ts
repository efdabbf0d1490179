import type { Message } from "../../../raft/index.ts";
import { decodeEtcdMessage, encodeEtcdMessage } from "./raft-message.ts";
import { Translator, type TranslatorHooks } from "./translator.ts";

/**
 * For in-process members that treat each other as etcd: translates and encodes raft messages
 * exactly as on the wire.
 */
export class MemoryEtcdCodec {
  readonly #translator: Translator;

  constructor(hooks: TranslatorHooks) {
    this.#translator = new Translator(hooks);
  }

  /** Undefined for a message that is not sent to etcd. */
  encode(message: Message): Uint8Array | undefined {
    const translated = this.#translator.toEtcd(message);
    return translated === undefined ? undefined : encodeEtcdMessage(translated);
  }

  decode(bytes: Uint8Array): readonly Message[] {
    const message = this.#translator.fromEtcd(decodeEtcdMessage(bytes));
    return message === undefined ? [] : [message];
  }
}
