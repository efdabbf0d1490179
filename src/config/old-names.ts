/** Maps the setting names of older etcd versions to their successors. */
import type { FeatureGate } from "./feature-gates.ts";
import type { SettingName } from "./settings.ts";

/** `experimental-X` of etcd up to 3.6 that is called `X` today. */
const PROMOTED = new Set<string>([
  "backend-bbolt-freelist-type",
  "bootstrap-defrag-threshold-megabytes",
  "compact-hash-check-time",
  "compaction-batch-limit",
  "compaction-sleep-interval",
  "corrupt-check-time",
  "distributed-tracing-address",
  "distributed-tracing-instance-id",
  "distributed-tracing-sampling-rate",
  "distributed-tracing-service-name",
  "downgrade-check-time",
  "enable-distributed-tracing",
  "max-learners",
  "memory-mlock",
  "peer-skip-client-san-verification",
  "snapshot-catchup-entries",
  "warning-apply-duration",
  "warning-unary-request-duration",
  "watch-progress-notify-interval",
] satisfies SettingName[]);

/** `experimental-X` that is a feature gate today. */
const GATED: Readonly<Record<string, FeatureGate>> = {
  "compact-hash-check-enabled": "CompactHashCheck",
  "enable-lease-checkpoint": "LeaseCheckpoint",
  "enable-lease-checkpoint-persist": "LeaseCheckpointPersist",
  "initial-corrupt-check": "InitialCorruptCheck",
  "set-member-localaddr": "SetMemberLocalAddr",
  "stop-grpc-service-on-defrag": "StopGRPCServiceOnDefrag",
  "txn-mode-write-with-shared-buffer": "TxnModeWriteWithSharedBuffer",
};

const EXPERIMENTAL = "experimental-";

/** `shown`: how it is written on a command line. */
export type Successor = { readonly shown: string } & (
  | { readonly setting: SettingName; readonly gate?: never }
  | { readonly gate: FeatureGate; readonly setting?: never }
);

/**
 * The successor of an old setting name. Undefined for unknown names, current names and removed
 * settings.
 */
export function successorOf(name: string): Successor | undefined {
  if (!name.startsWith(EXPERIMENTAL)) return undefined;
  const rest = name.slice(EXPERIMENTAL.length);
  if (PROMOTED.has(rest)) return { setting: rest as SettingName, shown: `--${rest}` };
  const gate = Object.hasOwn(GATED, rest) ? GATED[rest] : undefined;
  return gate === undefined ? undefined : { gate, shown: `--feature-gates=${gate}=true` };
}
