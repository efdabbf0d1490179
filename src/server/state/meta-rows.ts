/**
 * Keys of the server's own rows. The store's are in src/mvcc. Layout: src/storage/formats.md.
 */

import { concatBytes, utf8Bytes } from "../../base/bytes/bytes.ts";
import { RowSpace } from "../../storage/backend/row-spaces.ts";

function metaKey(name: string): Uint8Array {
  return concatBytes([new Uint8Array([RowSpace.meta]), utf8Bytes(`s/${name}`)]);
}

export const CONF_STATE_KEY = metaKey("conf-state");
export const CLUSTER_VERSION_KEY = metaKey("cluster-version");
export const DOWNGRADE_KEY = metaKey("downgrade");
/** Present while the cluster follows etcd's rules. */
export const ETCD_RULES_KEY = metaKey("etcd-rules");
/** The index of the entry that ended them. */
export const ETCD_RULES_END_KEY = metaKey("etcd-rules-end");
/** The timeline of the continuous backup from which this cluster was restored. */
export const RESTORED_FROM_KEY = metaKey("restored-from");
/** The clusters that a recovery has replaced with this one. */
export const GENERATION_KEY = metaKey("generation");
/** The recovery or automatic restore that founded this cluster. Its time differs among founders. */
export const RECOVERY_KEY = metaKey("recovery");
export const IN_SYNC_KEY = metaKey("in-sync");
