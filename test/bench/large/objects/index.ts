/**
 * Kubernetes objects in any number, made from the recorded sample. Names, UIDs, addresses, hashes,
 * container IDs and timestamps vary as they do in a cluster. Kubernetes does not store an object's
 * own resource version. The same arguments always give the same bytes.
 */
import { type Recorded, readSample, type Scope, type Style } from "./sample.ts";

export interface KubernetesObject {
  readonly key: Buffer;
  readonly value: Buffer;
}

/** Consecutive pods belong to unrelated workloads. */
const WORKLOADS = 4096;
const NODES = 100_000;
const MONTH_SECONDS = 30 * 86_400;
const ALPHABETS = { hex: "0123456789abcdef", digits: "123456789", suffix: "bcdfghjklmnpqrstvwxz2456789" };
const SERIALS = ALPHABETS.suffix.length ** 5;
/** Has no factor in common with `SERIALS`, so that multiplying by it is a permutation. */
const SERIAL_STRIDE = 8_868_113;
const WORDS = `admin agent alert audit batch cache chart claim cloud email event fleet fraud graph
  index media model offer order price queue quota route scout stock store token track video vault
  assets basket broker bucket config coupon credit driver engine export filter health import ledger
  loader mailer mobile notify parser policy portal report review router search sender signup stream
  account adapter archive auction backend balance billing booking catalog channel console content
  crawler gateway history invoice journal loyalty manager metrics monitor partner payment pricing
  profile ranking session storage tracker webhook analyzer approval campaign checkout consumer
  customer database delivery dispatch document exporter feedback forecast frontend identity importer
  location merchant notifier pipeline platform producer recorder registry renderer resolver security
  shipping supplier template transfer workflow`.split(/\s+/);
const WORDS_BY_LENGTH = Array.from({ length: 9 }, (_, length) => WORDS.filter((word) => word.length === length));

/** A well-mixed 32-bit hash of two integers. */
export function mix(a: number, b: number): number {
  let hash = Math.imul(a, 0x9e3779b1) + Math.imul(b + 1, 0x7feb352d);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}

/** A variable and the offsets at which it appears. */
interface Slot {
  readonly number: number;
  readonly style: Style;
  readonly length: number;
  readonly offsets: readonly number[];
}

function fillSlot(bytes: Buffer, { number, style, length, offsets }: Slot, id: number): void {
  const first = offsets[0] as number;
  const seed = mix(id, number);
  if (style === "word" || style === "upper-word") {
    const words = WORDS_BY_LENGTH[length] as string[];
    const word = words[seed % words.length] as string;
    bytes.write(style === "word" ? word : word.toUpperCase(), first, "latin1");
  } else if (style === "serial") {
    const base = ALPHABETS.suffix.length;
    let rest = (id * SERIAL_STRIDE) % SERIALS;
    for (let n = 0; n < length; n += 1, rest = Math.floor(rest / base)) bytes[first + n] = ALPHABETS.suffix.charCodeAt(rest % base);
  } else {
    const alphabet = ALPHABETS[style];
    for (let at = first; at < first + length; at += 1) {
      // Dashes and dots stay.
      if ((bytes[at] as number) >= 0x30) bytes[at] = alphabet.charCodeAt((mix(seed, at - first) >>> 2) % alphabet.length);
    }
  }
  for (let n = 1; n < offsets.length; n += 1) {
    const to = offsets[n] as number;
    for (let at = 0; at < length; at += 1) bytes[to + at] = bytes[first + at] as number;
  }
}

function writeVarint5(bytes: Buffer, at: number, value: number): void {
  for (let n = 0; n < 5; n += 1) bytes[at + n] = ((value >>> (7 * n)) & 0x7f) | (n < 4 ? 0x80 : 0);
}

function readVarint5(bytes: Buffer, at: number): number {
  let value = 0;
  for (let n = 4; n >= 0; n -= 1) value = value * 128 + ((bytes[at + n] as number) & 0x7f);
  return value;
}

/** A recorded key followed by its value, with the positions of all that varies. */
class Template {
  readonly #bytes: Buffer;
  readonly #keyLength: number;
  readonly #recordedAt: number;
  readonly #slots: Record<Scope, Slot[]> = { workload: [], node: [], pod: [], write: [] };
  /** The offsets of the seconds of each timestamp. The first is the creation time. */
  readonly #times: number[] = [];
  readonly #workloads = new Map<number, Buffer>();

  constructor({ key, value, variables }: Recorded, recordedAt: number) {
    const all = key + value;
    const bytes = Buffer.from(all, "latin1");
    this.#bytes = bytes;
    this.#keyLength = key.length;
    this.#recordedAt = recordedAt;
    for (const [number, { text, scope, style }] of variables.entries()) {
      const offsets: number[] = [];
      for (let at = all.indexOf(text); at >= 0; at = all.indexOf(text, at + 1)) offsets.push(at);
      if (offsets.length > 0) this.#slots[scope].push({ number, style, length: text.length, offsets });
    }
    for (let at = 1; at + 5 < bytes.length; at += 1) {
      if (bytes[at - 1] === 0x08 && bytes[at + 5] === 0x10 && Math.abs(readVarint5(bytes, at) - recordedAt) < 3600) this.#times.push(at);
    }
  }

  #ofWorkload(workload: number): Buffer {
    let bytes = this.#workloads.get(workload);
    if (bytes === undefined) {
      bytes = Buffer.from(this.#bytes);
      for (const slot of this.#slots.workload) fillSlot(bytes, slot, workload);
      this.#workloads.set(workload, bytes);
    }
    return bytes;
  }

  render(ids: Record<Scope, number>, version: number): KubernetesObject {
    const bytes = Buffer.from(this.#ofWorkload(ids.workload));
    for (const slot of this.#slots.node) fillSlot(bytes, slot, ids.node);
    for (const slot of this.#slots.pod) fillSlot(bytes, slot, ids.pod);
    for (const slot of this.#slots.write) fillSlot(bytes, slot, ids.write);
    const seed = mix(ids.pod, ids.node);
    const created = this.#recordedAt - (seed % MONTH_SECONDS);
    for (const [n, at] of this.#times.entries()) {
      writeVarint5(bytes, at, n === 0 ? created : created + 10 * version + (mix(seed, n) % 4));
      // Only a lease's renewal time has a fraction. These nanoseconds take five bytes.
      if (bytes[at + 6] !== 0) writeVarint5(bytes, at + 6, 1000 * (270_000 + (mix(seed, version) % 730_000)));
    }
    return { key: bytes.subarray(0, this.#keyLength), value: bytes.subarray(this.#keyLength) };
  }
}

const sample = readSample();
const template = (recorded: Recorded): Template => new Template(recorded, sample.recordedAt);
const PODS = sample.pods.map((stages) => stages.map(template));
const EVENTS = sample.events.map(template);
const LEASE = template(sample.lease);

function idsOf(pod: number, write: number): Record<Scope, number> {
  return { workload: mix(pod, -2) % WORKLOADS, node: mix(pod, -3) % NODES, pod, write };
}

/** About 10 KB. Version 0 is starting, later ones run. Keys are distinct for 14 million pods. */
export function pod(number: number, version: number): KubernetesObject {
  const ids = idsOf(number, 0);
  const stages = PODS[ids.workload % PODS.length] as Template[];
  return (stages[Math.min(version, 1)] as Template).render(ids, version);
}

/** About 500 bytes. */
export function nodeLease(node: number, version: number): KubernetesObject {
  return LEASE.render({ workload: 0, node, pod: 0, write: 0 }, version);
}

export function event(number: number): KubernetesObject {
  const ids = idsOf(mix(number, -4) % SERIALS, number);
  return (EVENTS[ids.workload % EVENTS.length] as Template).render(ids, 0);
}

/** The writes of a cluster: of every 15, ten are node leases, three are pods and two are events. */
export function kindOfWrite(number: number): "lease" | "pod" | "event" {
  const place = number % 15;
  if (place % 5 === 0) return "pod";
  return place % 6 === 1 && place !== 13 ? "event" : "lease";
}

/** Yields `count` objects: only pods, or the mix that a cluster of 5,000 nodes writes. */
export function* kubernetesObjects(count: number, kinds: "pods" | "mix" = "mix"): Generator<KubernetesObject> {
  let leases = 0;
  for (let n = 0; n < count; n += 1) {
    const kind = kinds === "pods" ? "pod" : kindOfWrite(n);
    if (kind === "lease") yield nodeLease(leases % 5000, Math.floor(leases++ / 5000));
    else yield kind === "pod" ? pod(n, mix(n, -5) % 3) : event(n);
  }
}
