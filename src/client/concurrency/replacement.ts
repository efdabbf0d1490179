/**
 * Implements the option `replace`. A development server runs a module again after each edit, while
 * the workers, schedules and candidates of its earlier run continue with the old code.
 */
import { keyStringOf } from "../../base/bytes/bytes.ts";
import type { EtcdClient } from "../client.ts";
import { InvalidUseError } from "../errors.ts";

export interface ReplaceOptions {
  /**
   * Stops the earlier ones of this name that this process runs on the same store and namespace.
   * Use it for hot reloading. Default false: they all keep running.
   */
  readonly replace?: boolean | undefined;
}

interface Running {
  readonly store: unknown;
  /** Each virtual clock stands for a process of its own. */
  readonly clock: unknown;
  readonly stop: () => void;
}

/** On the global object, because the development server may load this package again too. */
const RUNNING = Symbol.for("holdfast.runningRecipes");

/**
 * Records a recipe, so that a later one can replace it. Returns the function to call when it ends.
 * @throws InvalidUseError
 */
export function enlist<V, K>(
  client: EtcdClient<V, K>,
  kind: "worker" | "schedule" | "leader" | "campaign",
  name: string,
  { replace = false }: ReplaceOptions,
  stop: () => void,
): () => void {
  if (typeof replace !== "boolean") throw new InvalidUseError(`replace must be true or false, not ${JSON.stringify(replace)}`);
  const scope = globalThis as { [RUNNING]?: Map<string, Set<Running>> };
  scope[RUNNING] ??= new Map();
  const all = scope[RUNNING];
  const key = `${kind} ${keyStringOf(client.withTextKeys().encodeKey(`${name}/`))}`;
  const { store } = client;
  const clock = client.clock.isSystem === true ? undefined : client.clock;
  const running: Running = { store, clock, stop };
  const namesakes = all.get(key) ?? new Set();
  const earlier = replace ? [...namesakes].filter((other) => other.store === store && other.clock === clock) : [];
  all.set(key, namesakes.add(running));
  for (const other of earlier) if (namesakes.delete(other)) other.stop();
  const remove = (): void => {
    if (namesakes.delete(running) && namesakes.size === 0) all.delete(key);
  };
  const forgetClose = client.onClose(remove);
  return () => {
    remove();
    forgetClose();
  };
}

/**
 * What a replaced call returns. Its caller is outdated code: a result would make that continue, and
 * an error would be an unhandled rejection that ends the development server.
 */
export function neverSettled(): Promise<never> {
  return new Promise(() => undefined);
}
