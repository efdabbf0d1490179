import type { Mutant } from "./mutant.ts";

const BACKEND = "test/chaos/sim/backend.ts";
const MEMORY = 'import { MemoryBackend, MemoryStorage } from "../../../src/storage/backend/memory.ts";';

/**
 * What the members rely on, or their clients do, where only the simulator has it: a careless store,
 * disk or client is as bad as a careless member.
 */
export const SURROUNDINGS_MUTANTS: readonly Mutant[] = [
  {
    name: "position-in-separate-batch",
    breaks: "the effects of entries and the position behind them are written together",
    edits: [
      { file: BACKEND, from: MEMORY, to: `${MEMORY}\nimport { isLinkKey, RowSpace } from "../../../src/storage/backend/row-spaces.ts";` },
      {
        file: BACKEND,
        from: "return this.#inner.write(batch);",
        to: `const isPosition = ({ key }) => key[0] === RowSpace.meta || isLinkKey(key);
    await this.#inner.write({ ...batch, operations: [...batch.operations].filter(isPosition) });
    await this.#delay("checkpoint");
    return this.#inner.write({ ...batch, operations: [...batch.operations].filter((operation) => !isPosition(operation)) });`,
      },
    ],
  },
  {
    name: "ignore-backend-error",
    breaks: "a write to the store that failed is not taken for done",
    edits: [
      {
        file: "src/storage/backend/memory.ts",
        from: `this.#failure = new BackendFailedError(storage.failNextWrite);
      storage.failNextWrite = undefined;
      throw this.#failure;`,
        to: "storage.failNextWrite = undefined;\n      return;",
      },
    ],
  },
  {
    name: "ignore-short-write",
    breaks: "a write of which the disk stored a part is not taken for done",
    edits: [{ file: "test/support/model-disk.ts", from: 'throw new DiskError("ENOSPC", file.path);', to: "return;" }],
  },
  {
    name: "retry-in-client",
    breaks: "a client does not ask again for what may have happened",
    edits: [
      {
        file: "test/chaos/sim/kv-client.ts",
        from: "const result = await world.call(dice, machine, at.timeoutMs, work);",
        to: `let result = await world.call(dice, machine, at.timeoutMs, work);
  if (!result.ok && !isDefinite(result.reason)) result = await world.call(dice, machine, at.timeoutMs, work);`,
      },
    ],
  },
];
