/** The URLs of one member. All callers use the same URL until one of them reports a failure. */
export class UrlPicker {
  #urls: readonly string[];
  #at = 0;

  constructor(urls: readonly string[]) {
    this.#urls = urls;
  }

  get urls(): readonly string[] {
    return this.#urls;
  }

  set urls(urls: readonly string[]) {
    this.#urls = urls;
    this.#at = 0;
  }

  /** `failed` is the previously returned URL, if it failed. */
  pick(failed?: string): string | undefined {
    if (failed !== undefined && failed === this.#urls[this.#at]) this.#at = (this.#at + 1) % this.#urls.length;
    return this.#urls[this.#at];
  }
}
