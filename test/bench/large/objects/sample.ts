/** The file of objects that a real kube-apiserver stored. `record-run.ts` writes it. */
import { readFileSync, writeFileSync } from "node:fs";
import { brotliCompressSync, brotliDecompressSync } from "node:zlib";

const FILE = new URL("sample.bin", import.meta.url);

/** The objects that share a variable's value: those of a workload, a node or a pod, or none. */
export type Scope = "workload" | "node" | "pod" | "write";

/** `serial` is a five-character name suffix that is unique within its scope. */
export type Style = "hex" | "digits" | "suffix" | "serial" | "word" | "upper-word";

/** Text that is replaced by other text of the same length, which keeps the protobuf valid. */
export interface Variable {
  readonly text: string;
  readonly scope: Scope;
  readonly style: Style;
}

/** The key and the value are Latin-1 strings of the stored bytes. */
export interface Recorded {
  readonly key: string;
  readonly value: string;
  readonly variables: readonly Variable[];
}

export interface Sample {
  readonly kubernetes: string;
  /** In seconds since 1970. Identifies the timestamps in the values. */
  readonly recordedAt: number;
  /** For each kind of workload, a pod while it starts and the same pod when it runs. */
  readonly pods: readonly (readonly [Recorded, Recorded])[];
  readonly lease: Recorded;
  readonly events: readonly Recorded[];
}

export function readSample(): Sample {
  return JSON.parse(brotliDecompressSync(readFileSync(FILE)).toString()) as Sample;
}

export function writeSample(sample: Sample): void {
  writeFileSync(FILE, brotliCompressSync(JSON.stringify(sample)));
}
