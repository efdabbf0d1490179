/**
 * The samples in `data/<commit>`: what the released commit wrote, and beside each what it itself
 * found in it.
 */
import { readFileSync } from "node:fs";
import type { Observed } from "./observe.ts";
import type { PackedFiles } from "./packed-files.ts";
import { RELEASES, type Release } from "./releases.ts";

/** What `holdfastutl wal inspect --entries -w json` said, without the directory. */
export type LogHolds = Readonly<Record<string, unknown>>;

/** A data directory, and the log's if that lies apart; or one of each member. */
export interface DirectoryHolds {
  /** Of root, where users are asked for. */
  readonly password?: string;
  readonly data: Observed;
  /** By the directory below the sample's. */
  readonly logs: Readonly<Record<string, LogHolds>>;
}

export interface DataHolds {
  readonly data: Observed;
}

/** A key that only root may read. */
export interface SecretHolds {
  readonly key: string;
  readonly value: string;
}

/** `data` is that of the timeline that a point-in-time restore began. */
export interface TimelinesHolds extends DataHolds {
  readonly older: DataHolds & { readonly name: string };
}

export interface RecoveredHolds extends DataHolds {
  /** A generated ID, which holds the job's position in its queue. */
  readonly jobId: string;
}

export interface InSyncHolds extends DataHolds {
  /** The member IDs that the cluster record lists. */
  readonly inSync: readonly string[];
}

export interface ExemptHolds {
  readonly keys: number;
  readonly exemptReserve: { readonly heapBytes: number; readonly bufferBytes: number };
}

export interface StoreHolds {
  /** The output of `holdfastutl hashkv -w json`. */
  readonly hashKv: Readonly<Record<string, unknown>>;
}

export interface BackupHolds {
  /** What `holdfastutl snapshot status -w json` and `holdfastutl hashkv -w json` said. */
  readonly status: Readonly<Record<string, unknown>>;
  readonly hashKv: Readonly<Record<string, unknown>>;
  readonly password: string;
  /** Of a member that was made of it. */
  readonly data: Observed;
}

/** A state as a leader streams it, with what goes with it. Ids are decimal. */
export interface StateSample {
  readonly id: string;
  /** From 0.3.0 on, the leader offers an estimate instead of the exact size and digest. */
  readonly estimatedBytes?: number | undefined;
  readonly from: string;
  readonly to: string;
  readonly term: number;
  readonly index: number;
  readonly indexTerm: number;
  readonly voters: readonly string[];
  readonly learners: readonly string[];
  readonly bytes: string;
}

export interface RevisionTime {
  readonly revision: string;
  readonly time: number;
}

export interface Samples {
  readonly lone: [PackedFiles, DirectoryHolds];
  readonly torn: [PackedFiles, DirectoryHolds];
  readonly apart: [PackedFiles, DirectoryHolds];
  readonly three: [PackedFiles, DirectoryHolds];
  readonly restored: [PackedFiles, DirectoryHolds];
  readonly backup: [PackedFiles, BackupHolds];
  readonly state: [StateSample, DataHolds];
  // From 0.2.0 on.
  readonly indexed: [PackedFiles, DirectoryHolds & { readonly oldestTime: RevisionTime }];
  /**
   * The directories `undecided`, `decided` and `done`: one takeover of etcd's data at three points.
   */
  readonly takeover: [PackedFiles, DirectoryHolds];
  readonly mixed: [PackedFiles, DirectoryHolds];
  readonly founder: [PackedFiles, DirectoryHolds];
  // From 0.3.0 on.
  /** The directories `1` to `3` of a `joinCluster` cluster, and `4` of a replica that has left it. */
  readonly replicas: [PackedFiles, DataHolds];
  readonly "single-machine": [PackedFiles, DataHolds];
  readonly continuous: [PackedFiles, DataHolds];
  readonly encrypted: [PackedFiles, DataHolds];
  // From 0.4.0 on.
  readonly secret: [PackedFiles, SecretHolds];
  readonly deadlines: [PackedFiles, DataHolds];
  readonly timelines: [PackedFiles, TimelinesHolds];
  /** Only 0.4.0. */
  readonly exempt: [PackedFiles, ExemptHolds];
  // From 0.5.0 on.
  /** `bucket` with the cluster record, `1` and `2` of generation 2, and `3` of generation 1. */
  readonly recovered: [PackedFiles, RecoveredHolds];
  // From 0.6.0 on.
  readonly "keyed-jobs": [PackedFiles, DataHolds];
  /** `bucket` with the cluster record, the listed replicas `1` and `2`, and `3`, which lags. */
  readonly "in-sync": [PackedFiles, InSyncHolds];
  // From 0.7.0 on.
  readonly "ordered-jobs": [PackedFiles, DataHolds];
  /** Its keys are those of `documents.ts`. */
  readonly "format-3": [PackedFiles, StoreHolds];
  // From 0.8.0 on.
  readonly "aborted-job": [PackedFiles, DataHolds];
  /** Only 0.8.0, the last release that writes this format. Its keys are those of `documents.ts`. */
  readonly "format-2": [PackedFiles, StoreHolds];
  // From 0.9.0 on.
  /** `data` with limits and the collection of `people.ts`, and its continuous `backup`. */
  readonly tenant: [PackedFiles, DataHolds];
  // From 0.10.0 on.
  /** `data` with the collection of `flags.ts`, which has taken `backup` over from the store `former`. */
  readonly tagged: [PackedFiles, DataHolds];
}

export type SampleName = keyof Samples;

export function sampleFile(release: Release, name: string): URL {
  return new URL(`./data/${release}/${name}.json`, import.meta.url);
}

export function sampleOf<Name extends SampleName>(
  name: Name,
  release: Release = RELEASES[0],
): { readonly sample: Samples[Name][0]; readonly holds: Samples[Name][1] } {
  const read = (file: string): unknown => JSON.parse(readFileSync(sampleFile(release, file), "utf8"));
  return { sample: read(name) as Samples[Name][0], holds: read(`${name}-holds`) as Samples[Name][1] };
}
