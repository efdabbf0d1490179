/** Replaces parts of the runtime. Each function returns another that undoes its change. */
import { syncBuiltinESMExports } from "node:module";
import { lateBuiltin } from "../../base/system/builtin.ts";

type Values = Readonly<Record<string, unknown>>;

export function replaceIn(target: object, values: Values): () => void {
  const before = Object.keys(values).map((name) => [name, Object.getOwnPropertyDescriptor(target, name)] as const);
  Object.assign(target, values);
  return () => {
    for (const [name, descriptor] of before) {
      if (descriptor === undefined) Reflect.deleteProperty(target, name);
      else Object.defineProperty(target, name, descriptor);
    }
  };
}

interface Replacement {
  /** A module of Node. */
  readonly name: string;
  /** The module as `import * as` gives it. */
  readonly imported: object;
  readonly values: Values;
}

/** Replaces exports of Node's modules, for `require` and for `import`. */
export function replaceExports(replacements: readonly Replacement[]): () => void {
  // Fake timers change only what `require` gives. Each view gets its own values back, or importers
  // would keep the fakes after the test has removed them.
  const importedBefore = replacements.map(({ name, imported, values }) => ({
    name,
    values: Object.fromEntries(Object.keys(values).map((key) => [key, Reflect.get(imported, key)])),
  }));
  const undo = replacements.map(({ name, values }) => replaceIn(lateBuiltin(name), values));
  syncBuiltinESMExports();
  return () => {
    for (const { name, values } of importedBefore) Object.assign(lateBuiltin<object>(name), values);
    syncBuiltinESMExports();
    for (const restore of undo) restore();
  };
}
