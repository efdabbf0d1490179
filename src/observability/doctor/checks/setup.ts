/** Checks of the configuration: certificates, versions, clocks, membership and exposure. */

import type { Exposure, Finding, MemberReport } from "../../../api/diagnostics.contract.ts";
import { duration } from "../../../base/text/amounts.ts";
import { isOldRelease, OLD_RELEASE_ADVICE } from "../old-release.ts";
import { type Check, finding, hexOf, nameOf, namesOf, pairOf } from "../subject.ts";

/**
 * Warn during the last fifth of a certificate's validity, but at most 30 days before it expires. A
 * fixed period would always warn about short-lived certificates that are renewed automatically.
 */
const LAST_SHARE = 0.2;
const LAST_MS = 30 * 24 * 3600_000;
/** etcd warns at the same difference. */
const CLOCK_OFFSET_MAX_MS = 1000;

const certificates: Check = ({ members, now }) =>
  members.flatMap((member) =>
    (member.vitals?.certificates ?? [])
      .filter(({ from, until }) => until - now < Math.min(LAST_MS, (until - from) * LAST_SHARE))
      .map(({ flag, until }) => {
        const when = until > now ? `expires in ${duration((until - now) / 1000)}` : "has expired";
        const advice = flag.endsWith("auto-tls")
          ? 'Delete the "fixtures" folder in the data directory and restart the member to generate a new certificate.'
          : "New connections fail once it has expired. Replace the file; it is reloaded without a restart.";
        const summary = `The certificate of ${nameOf(member)} (${flag}) ${when}.`;
        const isUnused = members.length === 1 && flag.includes("peer");
        return finding("certificate", until > now || isUnused ? "warning" : "critical", [member], summary, advice);
      }),
  );

const versionSkew: Check = ({ members }) => {
  const groups = new Map<string, MemberReport[]>();
  for (const member of members) {
    const { product } = member;
    if (product !== undefined) groups.getOrInsert(product, []).push(member);
  }
  if (groups.size < 2) return [];
  const summary = `The members run different versions: ${[...groups].map(([product, some]) => `${product} on ${namesOf(some)}`).join("; ")}.`;
  return [finding("version-skew", "note", members, summary, "This is expected during an upgrade or migration. Finish it on all members.")];
};

const oldReleases: Check = ({ members }) =>
  members
    .filter(({ vitals }) => isOldRelease(vitals?.release))
    .map((member) => {
      const summary = `${nameOf(member)} runs ${member.product}, which is too old to run beside this release.`;
      return finding("old-release", "warning", [member], summary, OLD_RELEASE_ADVICE);
    });

const unfinishedMigration: Check = ({ migration, members }) => {
  if (migration === undefined) return [];
  const etcd = members.filter(({ runs }) => runs === "etcd");
  const earlier = members.filter(({ runs, isUp, vitals }) => runs !== "etcd" && isUp && (vitals?.formatLevel ?? 0) < migration.formatLevel);
  const summary = "The migration from etcd is not finished, so a leader crash fails pending writes and simple tokens are stored on disk.";
  const advice =
    (etcd.length > 0 ? `Replace etcd on ${namesOf(etcd)}. ` : "") +
    (earlier.length > 0 ? `Upgrade holdfast on ${namesOf(earlier)}. ` : "") +
    `When you no longer plan a rollback, run: holdfastctl downgrade enable ${migration.version.replace(/\.0$/, "")}`;
  return [finding("migration-unfinished", "note", [...etcd, ...earlier], summary, advice)];
};

const clocks: Check = ({ members }) => {
  const reference = members.find(({ isThis }) => isThis);
  return members.flatMap((member) => {
    const offset = member.vitals?.clockOffsetMs ?? 0;
    if (reference === undefined || Math.abs(offset) <= CLOCK_OFFSET_MAX_MS) return [];
    const summary = `The clock of ${nameOf(member)} is ${duration(Math.abs(offset) / 1000)} ${offset > 0 ? "ahead of" : "behind"} that of ${nameOf(reference)}.`;
    const advice = "Consensus is not affected, but JWT expiry, certificate checks and log times are. Run NTP on every machine.";
    return [finding("clock-skew", "note", [member], summary, advice)];
  });
};

const evenVoters: Check = ({ members, voters }) => {
  if (voters.length % 2 === 1 || voters.length === 0 || pairOf(members) !== undefined) return [];
  const summary = `${voters.length} voting members tolerate no more failures than ${voters.length - 1}.`;
  return [finding("even-voters", "note", [], summary, "Add or remove a member to get an odd number.")];
};

const learners: Check = ({ members }) =>
  members
    .filter(({ isLearner, isUp, isStandby }) => isLearner && isUp && !isStandby)
    .map((member) => {
      const advice = `It adds no failure tolerance until you promote it: holdfastctl member promote ${hexOf(member.id)}`;
      return finding("learner", "note", [member], `${nameOf(member)} is a learner.`, advice);
    });

const partialAutopilot: Check = ({ voters }) => {
  const without = voters.filter(({ vitals }) => vitals?.isComplete === true && vitals.autopilot === undefined);
  if (without.length === 0 || voters.every(({ vitals }) => vitals?.autopilot === undefined)) return [];
  const advice = "Only the leader acts, so autopilot pauses while such a member leads. Start every member with --autopilot.";
  return [finding("autopilot-partial", "note", without, `Autopilot is off on ${namesOf(without)}.`, advice)];
};

const openToPages: Check = ({ members }) => {
  const open = members.filter(({ vitals }) => vitals?.openToPages === true);
  if (open.length === 0) return [];
  const advice = "Replace * in --cors with the origins that need access, enable authentication, or set --enable-grpc-gateway=false.";
  return [finding("open-to-websites", "note", open, "Any website can read and write this cluster from a browser.", advice)];
};

const duplicatePermissions: Check = ({ conflictingRoles = [] }) =>
  conflictingRoles.map((role) => {
    const summary = `The role ${JSON.stringify(role)} has duplicate permissions for one range, so lowering one may have had no effect.`;
    const advice = `Find the range with: holdfastctl role get ${role}. Then revoke that permission, and grant it again with the intended type.`;
    return finding("duplicate-permission", "warning", [], summary, advice);
  });

const SECRET = "Give all members a cluster secret (secret, --cluster-secret-file)";
const TRUSTED = "If the network is trusted, set --insecure.";

const openPorts: Check = ({ members }) => {
  const report = (check: string, isOpen: (exposure: Exposure) => boolean, summary: string, advice: string): Finding[] => {
    const open = members.filter(({ vitals }) => vitals?.exposure !== undefined && isOpen(vitals.exposure));
    return open.length === 0 ? [] : [finding(check, "warning", open, `${summary} of ${namesOf(open)}.`, advice)];
  };
  return [
    ...report(
      "open-peer-port",
      ({ peers }) => peers === "anyone",
      "Any machine on the network can read and change all data through the peer port",
      `${SECRET} or peer certificates, without --allow-plaintext=all. ${TRUSTED}`,
    ),
    ...report(
      "shared-peer-ca",
      ({ peers }) => peers === "clients",
      "A limited user's certificate is also accepted on the peer port",
      `${SECRET}, --peer-cert-allowed-cn, or a separate CA for peers.`,
    ),
    ...report(
      "open-client-port",
      ({ clients }) => clients,
      "Any machine on the network can read and change all data through the client port",
      `${SECRET}, require client certificates, or enable authentication. ${TRUSTED}`,
    ),
  ];
};

export const SETUP_CHECKS: readonly Check[] = [
  certificates,
  versionSkew,
  oldReleases,
  unfinishedMigration,
  clocks,
  evenVoters,
  learners,
  partialAutopilot,
  openPorts,
  duplicatePermissions,
  openToPages,
];
