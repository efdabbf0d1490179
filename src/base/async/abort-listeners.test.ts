import { expect, it } from "vitest";
import { addAbortListener, removeAbortListener } from "./abort-listeners.ts";

it("many listeners share one registration on the signal, and each is called once", () => {
  const controller = new AbortController();
  const { signal } = controller;
  let own = 0;
  const add = signal.addEventListener.bind(signal);
  signal.addEventListener = (...listener: Parameters<typeof add>): void => {
    own += 1;
    add(...listener);
  };
  const heard: number[] = [];
  const listeners = Array.from({ length: 100 }, (_, i) => (): void => {
    heard.push(i);
    // Whoever is told may let go, also of others that are not told any more.
    removeAbortListener(signal, listeners[i] as () => void);
    if (i === 3) removeAbortListener(signal, listeners[4] as () => void);
  });
  for (const listener of listeners) addAbortListener(signal, listener);
  removeAbortListener(signal, listeners[0] as () => void);
  expect(own).toBe(1);
  controller.abort();
  expect(heard).toEqual(Array.from({ length: 100 }, (_, i) => i).filter((i) => i !== 0 && i !== 4));
  addAbortListener(signal, () => heard.push(-1));
  expect(heard).not.toContain(-1);
});

it("a signal without listeners is let go, and can be listened to again", () => {
  const controller = new AbortController();
  const { signal } = controller;
  let removed = 0;
  const remove = signal.removeEventListener.bind(signal);
  signal.removeEventListener = (...listener: Parameters<typeof remove>): void => {
    removed += 1;
    remove(...listener);
  };
  let heard = 0;
  const listener = (): void => {
    heard += 1;
  };
  addAbortListener(signal, listener);
  removeAbortListener(signal, listener);
  removeAbortListener(signal, listener);
  expect(removed).toBe(1);
  addAbortListener(signal, listener);
  controller.abort();
  expect(heard).toBe(1);
  removeAbortListener(signal, listener);
  addAbortListener(undefined, listener);
  removeAbortListener(undefined, listener);
});
