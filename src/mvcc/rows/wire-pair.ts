import { KeyValue } from "../../api/index.ts";

/** A key-value in wire form, for a response that is only encoded. Decodes its fields on demand. */
export class WirePair implements KeyValue {
  readonly wire: Uint8Array;
  #decoded: KeyValue | undefined = undefined;

  constructor(wire: Uint8Array) {
    this.wire = wire;
  }

  get key(): Uint8Array {
    return this.#fields().key;
  }

  get createRevision(): number {
    return this.#fields().createRevision;
  }

  get modRevision(): number {
    return this.#fields().modRevision;
  }

  get version(): number {
    return this.#fields().version;
  }

  get value(): Uint8Array {
    return this.#fields().value;
  }

  get lease(): bigint {
    return this.#fields().lease;
  }

  #fields(): KeyValue {
    this.#decoded ??= KeyValue.decode(this.wire);
    return this.#decoded;
  }
}
