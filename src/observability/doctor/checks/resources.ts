/** Checks of each member's disk, memory, CPU and file descriptors. */

import type { Vitals } from "../../../api/diagnostics.contract.ts";
import { count, latency, size } from "../../../base/text/amounts.ts";
import { type Check, finding, nameOf } from "../subject.ts";
import { HIGH_SHARE } from "./storage.ts";

const EVENT_LOOP_BUSY_MAX = 0.9;
/** Two WAL segments. */
const FREE_BYTES_MIN = 128e6;

/** `test` returns the summary and the advice if the member has the problem. */
function eachMember(check: string, test: (vitals: Vitals, name: string) => readonly [string, string] | undefined): Check {
  return ({ members }) =>
    members.flatMap((member) => {
      const found = member.vitals && test(member.vitals, nameOf(member));
      return found === undefined ? [] : finding(check, "warning", [member], ...found);
    });
}

const slowDisk = eachMember("fsync-latency", ({ fsync }, name) => {
  if (fsync?.isSlow !== true) return undefined;
  return [
    `High WAL fsync latency on ${name}: p99 up to ${latency(fsync.p99Seconds)} ${fsync.over === "minute" ? "in the last minute" : "since it started"}.`,
    "This delays writes and can cause leader elections. Use a faster or dedicated disk.",
  ];
});

/** A snapshot from the leader needs space for a second copy of the store. */
const diskSpace: Check = ({ members }) =>
  members.flatMap((member) => {
    const { data = Number.POSITIVE_INFINITY, wal = Number.POSITIVE_INFINITY } = member.vitals?.freeBytes ?? {};
    const forData = Math.max(FREE_BYTES_MIN, member.status?.storeBytes ?? 0);
    const [place, free, needed] = data < forData ? ["data directory", data, forData] : ["WAL", wal, FREE_BYTES_MIN];
    if (free >= needed) return [];
    const summary = `${nameOf(member)} has only ${size(free)} of free disk space for its ${place}.`;
    const advice = `It stops serving when the disk is full. Keep ${size(needed)} free: enlarge the volume, or delete other programs' files.`;
    return finding("disk-space", "warning", [member], summary, advice);
  });

const memory = eachMember("memory", ({ memory: usage }, name) => {
  if (usage === undefined || usage.level === "ok") return undefined;
  const { usedBytes, limitBytes } = usage;
  return [
    `${name} uses ${Math.floor((usedBytes / limitBytes) * 100)} % of its memory limit (${size(usedBytes)} of ${size(limitBytes)}).`,
    "Writes are rejected at 100 %. Compact the history, delete keys or leases, or give the process more memory.",
  ];
});

const responseSize = eachMember("response-size", ({ oversizedResponse: failed }, name) => {
  if (failed === undefined) return undefined;
  return [
    `${name} could not send ${failed.count === 1 ? "a response" : `${count(failed.count)} responses`} because of the size: ${failed.error}.`,
    "The member's log names the client and the key. Read fewer keys at a time, or give the member more memory.",
  ];
});

const eventLoop = eachMember("event-loop", ({ eventLoopBusy = 0 }, name) => {
  if (eventLoopBusy <= EVENT_LOOP_BUSY_MAX) return undefined;
  return [
    `The event loop of ${name} was ${Math.floor(eventLoopBusy * 100)} % busy in the last minute.`,
    "Requests wait for its CPU. Reduce the load of the busiest clients, or on four or more cores move client connections to a worker thread with --threads 1.",
  ];
});

const openFiles = eachMember("open-files", ({ openFiles: files }, name) => {
  if (files === undefined || files.used < files.limit * HIGH_SHARE) return undefined;
  return [
    `${name} uses ${count(files.used)} of ${count(files.limit)} file descriptors.`,
    "New connections wait at the limit. Raise it (ulimit -n, or LimitNOFILE with systemd), or find the client that leaks connections.",
  ];
});

export const RESOURCE_CHECKS: readonly Check[] = [slowDisk, diskSpace, memory, responseSize, eventLoop, openFiles];
