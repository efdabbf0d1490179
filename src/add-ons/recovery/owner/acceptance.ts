/**
 * What a member knows of its store's standing without the bucket: from the file `member/backup`, and
 * from its peers.
 *
 * Invariant: without the bucket, a store serves only if a record at this URL has named it, and no
 * clean stop can have given that record up since. A replica that may be part of such a stop notes
 * that on its disk. Each quorum then includes one with the note, and only a peer that has kept
 * serving can overrule it.
 */
import { EMPTY_BYTES, utf8Text } from "../../../base/bytes/bytes.ts";
import { EtcdError } from "../../../base/errors.ts";
import type { MemberId } from "../../../base/ids.ts";
import { type BucketAddress, placeOf } from "../../../config/backup-settings.ts";
import { CallDeadline } from "../../../server/calls/call-deadline.ts";
import { type BackupFile, readBackupFile, type Standing, writeBackupFile } from "../../../server/directory/backup-file.ts";
import type { UploadContext } from "../../continuous-backup/upload/context.ts";
import { nameBeforeIdentity, storeNameOf } from "./provenance.ts";

export interface StandingReport {
  /** Of the backup and the record. */
  readonly place: string;
  readonly standing: Standing | undefined;
  readonly isServing: boolean;
}

type Permitting = Extract<Standing, "accepted" | "presumed">;
type PeerReport = StandingReport & { readonly isVoter: boolean };

export class Acceptance {
  /** Resolves when the file is read. */
  readonly loaded: Promise<void>;
  readonly #context: UploadContext;
  readonly #recordUrl: string;
  readonly #place: string;
  #file: BackupFile = {};
  /** The file's text, once it is known to be durable. */
  #saved: string | undefined;
  #writing: Promise<boolean> = Promise.resolve(true);

  constructor(context: UploadContext, record: BucketAddress) {
    this.#context = context;
    this.#recordUrl = record.url;
    this.#place = `${placeOf(context.config.address)} ${placeOf(record)}`;
    this.loaded = readBackupFile(context.member).then((file = {}) => {
      this.#file = file;
      this.#saved = JSON.stringify(file);
    });
  }

  /** The name under which the file's verdict was given, if that is about this store and its URLs. */
  get name(): string | undefined {
    const { member, config } = this.#context;
    const { url, recordUrl = this.#recordUrl, store = storeNameOf(member) } = this.#file.verdict ?? {};
    const isHere = url === config.address.url && recordUrl === this.#recordUrl;
    return isHere && [storeNameOf(member), nameBeforeIdentity(member)].includes(store) ? store : undefined;
  }

  get standing(): Standing | undefined {
    return this.name === undefined ? undefined : this.#file.verdict?.standing;
  }

  reportOf(isServing: boolean): StandingReport {
    return { place: this.#place, standing: this.standing, isServing };
  }

  /** False if it is not durable. The next call then repeats the write. */
  note(standing: Standing, store: string = storeNameOf(this.#context.member)): Promise<boolean> {
    const { member, config } = this.#context;
    const { url } = config.address;
    this.#file = { url: standing === "rejected" ? this.#file.url : url, verdict: { url, recordUrl: this.#recordUrl, store, standing } };
    this.#writing = this.#writing.then(async () => {
      const [file, text] = [this.#file, JSON.stringify(this.#file)];
      if (text !== this.#saved) this.#saved = (await writeBackupFile(member, file)) ? text : undefined;
      return this.#saved !== undefined;
    });
    return this.#writing;
  }

  /** Resolves when nothing is being read or written. */
  async settled(): Promise<void> {
    await Promise.allSettled([this.loaded, this.#writing]);
  }

  /** The standing with which the member may serve while it cannot read the record. */
  async withoutRecord(): Promise<Permitting | undefined> {
    if (this.standing === "rejected") return undefined;
    const peers = await this.#askPeers();
    const mayBeReleased = peers.some(({ standing, isVoter }) => standing === "released" && isVoter);
    const known = [...peers.filter(({ isServing }) => isServing), ...(mayBeReleased ? [] : [this])];
    return (["accepted", "presumed"] as const).find((one) => known.some(({ standing }) => standing === one));
  }

  /** Whether a record at this URL has named the store, as far as any member knows. */
  async wasAccepted(): Promise<boolean> {
    const shows = ({ standing }: Pick<StandingReport, "standing">): boolean => standing === "accepted" || standing === "released";
    return shows(this) || (await this.#askPeers()).some(shows);
  }

  async #askPeers(): Promise<PeerReport[]> {
    const { state, memberId } = this.#context.member;
    const others = state.membership.list().filter(({ id }) => id !== memberId);
    const reports = await Promise.all(others.map(({ id }) => this.#ask(id)));
    return others.flatMap(({ isLearner }, at) => {
      const report = reports[at];
      return report?.place === this.#place ? { ...report, isVoter: !isLearner } : [];
    });
  }

  /** Null for a peer without a backup, and undefined for one that does not say. */
  async #ask(id: MemberId): Promise<StandingReport | null | undefined> {
    const { member, signal } = this.#context;
    const { transport, deps, config } = member;
    if (transport.activeSince(id) === undefined) return undefined;
    const deadline = new CallDeadline(deps.clock, config.electionMs, signal);
    try {
      const response = JSON.parse(utf8Text(await transport.request(id, "autopilot", EMPTY_BYTES, { signal: deadline.signal })));
      // A member of 0.10.0 reports nothing, and serves without its bucket.
      return "backup" in response ? response.backup : { ...this.reportOf(true), standing: "presumed" };
    } catch (error) {
      if (!EtcdError.is(error) && !signal.aborted) throw error;
      return undefined;
    } finally {
      deadline.done();
    }
  }
}
