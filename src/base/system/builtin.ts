/**
 * Returns a Node built-in module, or undefined outside Node. It is looked up at run time, so that
 * bundlers for browsers and edge runtimes, where the client also runs, see no Node import.
 */
export function builtin<Module>(name: string): Module | undefined {
  const { process } = globalThis as { process?: { getBuiltinModule?: (name: string) => unknown } };
  return process?.getBuiltinModule?.(name) as Module | undefined;
}

/**
 * Like `builtin`, for Node-only code. It defers modules that are slow to load and rarely needed.
 */
export function lateBuiltin<Module>(name: string): Module {
  return builtin<Module>(name) as Module;
}
