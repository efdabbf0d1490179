/** The Debian package under systemd, with the commands of docs/operations/install.md. */
import assert from "node:assert/strict";
import { shellBlocks } from "../../../support/guide.ts";
import type { SystemdGuest } from "../systemd-guest.ts";
import { type Checks, retried, TIMEOUTS } from "./check.ts";

const [INSTALL, ENABLE = "", CHOOSE_DELETION = ""] = shellBlocks("operations/install", "Debian and Ubuntu");
const APT = "DEBIAN_FRONTEND=noninteractive apt-get --yes";
const SETTINGS = "/etc/default/holdfast";
/** The guest has no such address until a check adds it to the loopback interface. */
const LATE_ADDRESS = "192.0.2.1";
/** Several times the unit's `RestartSec`. */
const RESTART_SECONDS = 8;

const property = (name: string): string => `systemctl show --value --property ${name} holdfast`;
const configure = (line: string): string => `systemctl stop holdfast; echo '${line}' >${SETTINGS}`;

async function requireProperties(guest: SystemdGuest, expected: Readonly<Record<string, string>>): Promise<void> {
  const lines = await guest.run(`systemctl show --property ${Object.keys(expected)} holdfast`);
  assert.deepEqual(Object.fromEntries(lines.split("\n").map((line) => line.split("="))), expected);
}

async function requireWrite(guest: SystemdGuest): Promise<void> {
  assert.equal(await guest.run(`holdfastctl ${TIMEOUTS} get greeting --print-value-only`), "hello");
}

async function requireNoRestart(guest: SystemdGuest, status: number, logged: RegExp): Promise<void> {
  await guest.run(`systemctl start holdfast || sleep ${RESTART_SECONDS}`);
  await requireProperties(guest, { ActiveState: "failed", ExecMainStatus: `${status}`, NRestarts: "0" });
  assert.match(await guest.run("journalctl --unit holdfast --invocation 0 --output cat"), logged);
}

export const DEBIAN: Checks = {
  "the package installs without enabling or starting the service": async (guest) => {
    await guest.run(INSTALL);
    await requireProperties(guest, { UnitFileState: "disabled", ActiveState: "inactive" });
  },

  "only root can read the settings": async (guest) => {
    assert.equal(await guest.run(`stat --format '%U %a' ${SETTINGS}`), "root 600");
    await assert.rejects(guest.run(`runuser -u nobody cat ${SETTINGS}`), /Permission denied/);
  },

  "the enabled service uses the settings and accepts a write": async (guest) => {
    await guest.run(`echo 'ETCD_NAME="configured"' >>${SETTINGS}\n${ENABLE}`);
    await requireProperties(guest, { UnitFileState: "enabled", ActiveState: "active" });
    assert.equal(await guest.run(`ps -o user= -p $(${property("MainPID")})`), "holdfast");
    assert.match(await guest.run(`holdfastctl ${TIMEOUTS} member list`), /, configured, /);
    await guest.run(`holdfastctl ${TIMEOUTS} put greeting hello`);
  },

  "the service restarts after kill -9 and keeps the write": async (guest) => {
    await guest.run(`
      kill -9 $(${property("MainPID")})
      ${retried(`[ $(${property("NRestarts")}) = 1 ] && systemctl is-active holdfast`)}`);
    await requireWrite(guest);
  },

  "a reinstallation restarts the service and keeps the settings": async (guest) => {
    const before = await guest.run(property("MainPID"));
    await guest.run(`${APT} install --reinstall ./holdfast_*.deb\n${retried("systemctl is-active holdfast")}`);
    assert.notEqual(await guest.run(property("MainPID")), before);
    await guest.run(`grep configured ${SETTINGS}`);
    await requireWrite(guest);
  },

  "the service stops with status 0": async (guest) => {
    await guest.run("systemctl stop holdfast");
    await requireProperties(guest, { ActiveState: "inactive", Result: "success" });
    assert.match(await guest.run("journalctl --unit holdfast --lines 10 --output cat"), /Deactivated successfully/);
  },

  "the service does not restart if its port is in use": async (guest) => {
    await guest.run("systemd-run --unit occupant --socket-property ListenStream=127.0.0.1:2379 sleep infinity");
    await requireNoRestart(guest, 78, /address already in use/);
    await guest.run("systemctl stop occupant.socket");
  },

  "the service does not restart after an unknown flag": async (guest) => {
    await guest.run(configure("DAEMON_ARGS=--no-such-flag"));
    await requireNoRestart(guest, 2, /no-such-flag/);
  },

  "the service restarts without a limit until its address appears": async (guest) => {
    // Emulated starts are too slow to reach the default limit of five in ten seconds.
    await guest.run(`
      mkdir -p /run/systemd/system.conf.d
      printf '[Manager]\\nDefaultStartLimitIntervalSec=1h\\nDefaultStartLimitBurst=3\\n' >/run/systemd/system.conf.d/limit.conf
      ${configure(`ETCD_LISTEN_PEER_URLS=http://${LATE_ADDRESS}:2380`)}
      systemctl daemon-reload
      systemctl start --no-block holdfast
      ${retried(`[ $(${property("NRestarts")}) -gt 3 ]`)}
      ip address add ${LATE_ADDRESS} dev lo
      ${retried("systemctl is-active holdfast")}
      rm /run/systemd/system.conf.d/limit.conf`);
    await requireWrite(guest);
  },

  "a purge stops and disables the service, and keeps the data": async (guest) => {
    await guest.run(`${APT} purge holdfast`);
    await requireProperties(guest, { LoadState: "not-found", ActiveState: "inactive" });
    assert.equal(await guest.run("find /etc /usr/bin -name 'holdfast*'"), "");
    assert.equal(await guest.run("stat --format %U /var/lib/holdfast/default/member"), "holdfast");
  },

  "a purge deletes the data and the user on request": async (guest) => {
    await guest.run(`${INSTALL}${CHOOSE_DELETION}${APT} purge holdfast`);
    assert.equal(await guest.run("find /var/lib -maxdepth 1 -name holdfast; getent passwd holdfast || true"), "");
  },
};
