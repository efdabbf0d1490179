/**
 * Verifies a store that was converted from an etcd database, by reading it back and comparing the
 * two.
 */

import { assert } from "../../base/assert.ts";
import { equalBytes } from "../../base/bytes/bytes.ts";
import { EtcdRows } from "../../mvcc/index.ts";
import { type Backend, type BackendIterator, type BackendRow, isLinkKey, RowSpace } from "../../storage/backend/index.ts";
import { openState } from "../state/open-state.ts";
import { encodeConfState } from "../state/state.ts";
import type { DatabaseContents } from "./database-contents.ts";
import type { ClusterMetadata, NewStoreOptions } from "./new-store.ts";

/**
 * Opens the store as a starting member does, and checks every row. Returns the number of live keys.
 *
 * Building the key index takes most of the time. With `skipIndex` the rows are checked but not
 * indexed, and the result is 0. That is for callers that open the store for real right afterwards.
 * @throws InvariantError, errors of damage, the backend's error
 */
export async function readBack(
  contents: DatabaseContents,
  metadata: ClusterMetadata,
  options: NewStoreOptions & { readonly skipIndex?: boolean },
): Promise<number> {
  const changes = new EtcdRows();
  let rows = 0;
  const check = (row: BackendRow): boolean => {
    const [key, value] = row;
    if (key[0] !== RowSpace.revision || isLinkKey(key)) return true;
    changes.check(key, value);
    rows += 1;
    return options.skipIndex !== true;
  };
  const onSlice = (): void => {
    options.signal?.throwIfAborted();
    options.onRows?.(rows);
  };
  const state = await openState(options, filtered(await options.openBackend(options.directory), check, onSlice));
  try {
    const { store, lessor, membership, alarms, auth, appliedIndex, confState } = state;
    const revision = Math.max(store.revision, changes.main);
    assert(rows === contents.rows, "the new store lacks changes", { found: rows, expected: contents.rows });
    assert(revision === contents.revision, "the new store has another revision", { found: revision, expected: contents.revision });
    assert(store.compactRevision === contents.compactAsked, "the new store has another compacted revision");
    assert(lessor.size === contents.leases.length, "the new store lacks leases");
    assert(alarms.list().length === contents.alarms.length, "the new store lacks alarms");
    assert(auth.enabled === contents.auth.enabled && auth.revision === contents.auth.revision, "the new store has another auth state");
    assert(auth.userNames().length === contents.auth.users.length, "the new store lacks users");
    assert(auth.roleNames().length === contents.auth.roles.length, "the new store lacks roles");
    assert(membership.size === metadata.members.length && appliedIndex === metadata.position.index, "the new store lacks members");
    assert(equalBytes(encodeConfState(confState), encodeConfState(metadata.confState)), "the new store has another configuration");
    return store.keyCount;
  } finally {
    await state.close();
  }
}

/** The same backend, whose iterators give only the rows that `keep` accepts. */
function filtered(backend: Backend, keep: (row: BackendRow) => boolean, onSlice: () => void): Backend {
  const iterate: Backend["iterate"] = (range): BackendIterator => {
    const rows = backend.iterate(range);
    return {
      async next(limit, bytesMax) {
        for (;;) {
          const slice = await rows.next(limit, bytesMax);
          const kept = slice.filter(keep);
          onSlice();
          if (kept.length > 0 || slice.length === 0) return kept;
        }
      },
      close: () => rows.close(),
    };
  };
  return new Proxy(backend, {
    get(target, name) {
      const member: unknown = name === "iterate" ? iterate : Reflect.get(target, name);
      return typeof member === "function" ? member.bind(target) : member;
    },
  });
}
