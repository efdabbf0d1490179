/** Decides the store format of a new member in a migration from etcd. See `state/store-format.ts`. */
import type { Vitals } from "../../api/diagnostics.contract.ts";
import { EMPTY_BYTES, utf8Text } from "../../base/bytes/bytes.ts";
import type { MemberId } from "../../base/ids.ts";
import type { Assembled } from "./member.ts";

/** True if every peer runs etcd, or reports format 3. Never rejects. */
export async function peersAllowFormat3({ transport, peers, requests: { core } }: ReturnType<Assembled>): Promise<boolean> {
  const deadline = core.deadline({});
  const allows = async (id: MemberId): Promise<boolean> => {
    if (transport.kindOf?.(id) === "etcd") return true;
    const vitals = JSON.parse(utf8Text(await core.requestPeer(id, "vitals", EMPTY_BYTES, deadline))) as Vitals;
    return vitals.store?.format === 3;
  };
  const results = await Promise.all(peers.ids().map((id) => allows(id).catch(() => false)));
  deadline.done();
  return results.length > 0 && results.every(Boolean);
}
