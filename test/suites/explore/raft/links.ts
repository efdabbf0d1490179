/** The contents of one-way links. Equal contents have equal numbers, and 0 is the empty link. */
import type { Input } from "./member-states.ts";

interface Link {
  readonly messages: readonly Input[];
  readonly afterSend: Map<Input, number>;
  readonly afterDelivery: (number | undefined)[];
}

/**
 * Loss needs no step of its own: a lost message is one that is never delivered. On an ordered link,
 * delivering a message loses all that were sent before it.
 */
export class Links {
  readonly #reorder: boolean;
  readonly #links: Link[] = [];
  readonly #ids = new Map<string, number>();

  constructor(reorder: boolean) {
    this.#reorder = reorder;
    this.#intern([]);
  }

  messages(link: number): readonly Input[] {
    return (this.#links[link] as Link).messages;
  }

  send(link: number, message: Input): number {
    const { messages, afterSend } = this.#links[link] as Link;
    const next = afterSend.get(message) ?? this.#intern([...messages, message]);
    afterSend.set(message, next);
    return next;
  }

  deliver(link: number, position: number): number {
    const { messages, afterDelivery } = this.#links[link] as Link;
    afterDelivery[position] ??= this.#intern(this.#reorder ? messages.toSpliced(position, 1) : messages.slice(position + 1));
    return afterDelivery[position];
  }

  #intern(sent: readonly Input[]): number {
    const messages = this.#reorder ? sent.toSorted((a, b) => a.id - b.id) : sent;
    const key = messages.map(({ id }) => id).join();
    const known = this.#ids.get(key);
    if (known !== undefined) return known;
    this.#ids.set(key, this.#links.length);
    return this.#links.push({ messages, afterSend: new Map(), afterDelivery: [] }) - 1;
  }
}
