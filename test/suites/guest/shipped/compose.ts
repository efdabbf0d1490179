/** The image and deploy/compose.yaml under Podman, with the commands of the manual. */
import assert from "node:assert/strict";
import { shellBlocks } from "../../../support/guide.ts";
import { eventually } from "../../../support/waiting.ts";
import type { SystemdGuest } from "../systemd-guest.ts";
import { type Checks, TIMEOUTS } from "./check.ts";
import { type Member, request, requireGreeting, writeGreeting } from "./gateway.ts";

const [INSTALL_TOOLS] = shellBlocks("operations/install", "One file");
const [LOAD_IMAGE] = shellBlocks("operations/install", "The image")[0].split("\n");
const [START, CONNECT = ""] = shellBlocks("operations/kubernetes", "Docker Compose");
const [USE_PODMAN] = shellBlocks("operations/kubernetes", "Podman");
const DOCKER_HOST = /^export DOCKER_HOST=.*/m.exec(USE_PODMAN)?.[0];
const COMPOSE = `${DOCKER_HOST}\ndocker compose -f deploy/compose.yaml`;
/** Three members share one emulated CPU, and would hold one election after another. */
const SLOW_ELECTIONS = "printf 'ETCD_HEARTBEAT_INTERVAL=500\\nETCD_ELECTION_TIMEOUT=5000\\n' >deploy/backup.env";
const JOIN_MS = 1_800_000;

const memberAt = (port: number): Member => ({ port, ca: "root-certs/ca.crt", identity: "root-certs/tls" });
const MEMBERS = [memberAt(2379), memberAt(22379), memberAt(32379)] as const;

interface Listed {
  readonly ID: string;
  readonly name?: string;
  readonly isLearner?: boolean;
}

/** Waits until n1, n2 and n3 are the only members, and all vote. Returns their IDs in that order. */
function voters(guest: SystemdGuest): Promise<string[]> {
  const check = async (): Promise<string[]> => {
    await guest.run("sleep 5");
    const { members } = await request<{ members: Listed[] }>(guest, MEMBERS[2], "cluster/member/list", { linearizable: true });
    members.sort((a, b) => `${a.name}`.localeCompare(`${b.name}`));
    assert.equal(members.map(({ name, isLearner }) => (isLearner === true ? "learner" : name)).join(), "n1,n2,n3");
    return members.map(({ ID }) => ID);
  };
  return eventually("the cluster has three voters", check, JOIN_MS);
}

export const COMPOSE_FILE: Checks = {
  "three members form a cluster, and each serves a write": async (guest) => {
    await guest.run(`${INSTALL_TOOLS}${USE_PODMAN}${LOAD_IMAGE}`);
    await guest.run(`${DOCKER_HOST}\n${SLOW_ELECTIONS}\n${START}`);
    await guest.run("export $(cat deploy/.env); holdfastutl secret issue root");
    await voters(guest);
    await writeGreeting(guest, MEMBERS[0]);
    for (const member of MEMBERS) await requireGreeting(guest, member);
  },

  "the tools connect from the host and inside a container": async (guest) => {
    const connect = CONNECT.replaceAll("member list", `member list ${TIMEOUTS}`);
    assert.equal((await guest.run(`${DOCKER_HOST}\n${connect}`)).match(/, started, /g)?.length, 6);
  },

  "the members and the write survive down and up": async (guest) => {
    const before = await voters(guest);
    await guest.run(`${COMPOSE} down`);
    assert.equal(await guest.run("podman ps --all --quiet"), "");
    await guest.run(`${COMPOSE} up -d`);
    assert.deepEqual(await voters(guest), before);
    for (const member of MEMBERS) await requireGreeting(guest, member);
  },

  "a member rejoins after its volume is removed": async (guest) => {
    const [first, second, third] = await voters(guest);
    await guest.run(`${COMPOSE} rm --stop --force n3\ndocker volume rm deploy_n3\n${COMPOSE} up -d`);
    await requireGreeting(guest, MEMBERS[2]);
    const after = await voters(guest);
    assert.deepEqual(after.slice(0, 2), [first, second]);
    assert.notEqual(after[2], third);
  },
};
