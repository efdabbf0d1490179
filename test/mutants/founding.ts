/** Breaches of the rules for founding a cluster and owning a backup, for the deployment test. */
import type { Mutant } from "./mutant.ts";

const OWNERSHIP = "src/add-ons/recovery/owner/ownership.ts";
const RECORD = "src/add-ons/recovery/protocol/record.ts";

export const FOUNDING_MUTANTS: readonly Mutant[] = [
  {
    name: "deploy-founds-on-silence",
    breaks: "an empty replica starts a cluster only on an operator's word",
    edits: [{ file: "src/add-ons/joining/applicant/applicant.ts", from: "this.#hasWord || isPassedOn", to: "true" }],
  },
  {
    name: "deploy-init-repeats",
    breaks: "a repeated init lets no second store start",
    edits: [{ file: "src/add-ons/recovery/tools/init.ts", from: "isUsed && options.mustReplace !== true", to: "false" }],
  },
  {
    name: "deploy-ignores-backup-owner",
    breaks: "a store does not serve beside the backup of another",
    edits: [{ file: OWNERSHIP, from: 'if (step === "current") return', to: 'if (step === "current" || step === "reject") return' }],
  },
  {
    name: "deploy-overwrites-claim",
    breaks: "a write of the record that has failed gives no permission",
    edits: [{ file: OWNERSHIP, from: "=== undefined) continue;", to: "=== null) continue;" }],
  },
  {
    name: "deploy-forgets-rejection",
    breaks: "a replaced store does not serve after a restart without the bucket",
    edits: [{ file: OWNERSHIP, from: 'await this.#acceptance.note("rejected");', to: "" }],
  },
  {
    name: "deploy-drill-replaces",
    breaks: "a restore by hand takes no record without --replace",
    edits: [{ file: "src/add-ons/recovery/owner/provenance.ts", from: "restored?.mustReplace === true", to: "restored !== undefined" }],
  },
  {
    name: "deploy-claims-mount-point",
    breaks: "a missing mount does not move the backup",
    edits: [{ file: "src/add-ons/recovery/owner/owner-step.ts", from: "wasAccepted && mayBeUnmounted", to: "false" }],
  },
  {
    name: "deploy-restores-on-silence",
    breaks: "without failover, silence permits no restore",
    edits: [{ file: "src/add-ons/recovery/protocol/recovery-step.ts", from: "!isOnOffer(record, policy.ephemeral)", to: "false" }],
  },
  {
    name: "deploy-heir-needs-no-name",
    breaks: "an heir has the service's name",
    edits: [{ file: RECORD, from: "!isSameService(service, record)", to: "false" }],
  },
  {
    name: "deploy-heir-needs-no-secret",
    breaks: "an heir has the service's secret",
    edits: [{ file: RECORD, from: "secrets.some((one) => record.secrets.includes(one))", to: "true" }],
  },
  {
    name: "deploy-restores-one-clone",
    breaks: "a restore rejects branches that differ",
    edits: [{ file: "src/add-ons/continuous-backup/restore/branches.ts", from: "if (revision === undefined) continue;", to: "continue;" }],
  },
  {
    name: "deploy-lasting-disks-shrink",
    breaks: "a graceful stop never leaves the only copy on one disk that lasts",
    edits: [{ file: "src/add-ons/autopilot/probe.ts", from: "!ephemeral && !(failover && state.membership.size <= 2)", to: "false" }],
  },
  {
    name: "deploy-lasting-stop-offers",
    breaks: "only the clean stop of ephemeral disks gives the record up",
    edits: [{ file: RECORD, from: "(record.ephemeral ?? ephemeral)", to: "true" }],
  },
  {
    name: "deploy-forgets-backup",
    breaks: "no process hosts a store without its backup",
    edits: [{ file: "src/server/directory/backup-file.ts", from: "if (url === undefined) return;", to: "return;" }],
  },
];
