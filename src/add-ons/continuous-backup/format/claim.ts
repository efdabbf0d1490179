/** The object that names the store which owns an archive (docs/internals/formats.md, "Owner"). */
import type { Revision } from "../../../base/ids.ts";
import { ArchiveError } from "../errors.ts";

export const CLAIM_PATH = "owner";

export interface Claim {
  /** The `<history>` in the names of the owner's timelines. */
  readonly history: string;
  /** A digest of its cluster ID. */
  readonly cluster: string;
  /** Its revision when it claimed. */
  readonly revision: Revision;
  /** The histories that have lost the archive, oldest first. */
  readonly former: readonly string[];
}

const FORMAT = 1;
const FORMER_MAX = 1000;

/** `losers` must never serve beside the new owner. */
export function nextClaim(previous: Claim | undefined, owner: Omit<Claim, "former">, losers: readonly string[]): Claim {
  const { history, cluster, revision } = owner;
  const former = new Set([...(previous?.former ?? []), ...losers]);
  former.delete(history);
  return { history, cluster, revision, former: [...former].slice(-FORMER_MAX) };
}

export function claimText(claim: Claim): string {
  return `${JSON.stringify({ ...claim, format: FORMAT })}\n`;
}

/** Undefined for a damaged claim, which counts as missing. @throws ArchiveError for a later format */
export function parseClaim(text: string): Claim | undefined {
  let claim: Claim & { readonly format: number };
  try {
    claim = { ...JSON.parse(text) };
  } catch {
    return undefined;
  }
  const { format, history, cluster, revision, former } = claim;
  if (format > FORMAT) throw new ArchiveError(`the backup's owner has format ${format}, which needs a newer holdfast`);
  const isValid =
    Number.isFinite(revision) && Array.isArray(former) && [history, cluster, ...former].every((one) => typeof one === "string");
  return isValid ? claim : undefined;
}
