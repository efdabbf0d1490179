/** Where the replicas of a test run: on loopback, or each on a machine with its own host name. */
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

export interface Machine {
  /** The words that run a command on the machine. */
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly url: string;
}

export interface Machines {
  /** The entry of replica `at` in a list of peers. */
  peer(at: number): string;
  boot(at: number): Machine;
  halt(at: number): void;
}

/** Needs two ports for each replica. */
export function loopbackMachines(firstPort: number): Machines {
  const peer = (at: number): string => `127.0.0.1:${firstPort + 2 * at + 1}`;
  return {
    peer,
    boot(at) {
      const port = firstPort + 2 * at;
      return { command: [], environment: { HOST: "127.0.0.1", PORT: String(port), ADDRESS: peer(at) }, url: `http://127.0.0.1:${port}` };
    },
    halt: () => undefined,
  };
}

/**
 * Machines that behave like pods: `app-N.app` resolves only while replica N runs, to a new address
 * after each start, and `app` resolves to all of them. The caller must run in its own user, network
 * and mount namespaces.
 */
export function namedMachines(directory: string): Machines {
  const shell = (script: string): unknown => execFileSync("sh", ["-ec", script]);
  const hosts = join(directory, "hosts");
  const numbers = new Map<number, number>();
  const writeHosts = (): void =>
    writeFileSync(
      hosts,
      ["127.0.0.1 localhost\n", ...[...numbers].map(([at, number]) => `10.77.0.${number} app-${at}.app\n10.77.0.${number} app\n`)].join(""),
    );
  writeHosts();
  shell(
    `mount --bind '${hosts}' /etc/hosts; ip link set lo up; ip link add hub type bridge; ip addr add 10.77.0.1/24 dev hub; ip link set hub up`,
  );
  let last = 1;
  return {
    peer: (at) => `app-${at}.app`,
    boot(at) {
      last += 1;
      const network = join(directory, `network-${last}`);
      writeFileSync(network, "");
      shell(`unshare --net='${network}' true
        nsenter --net='${network}' sh -ec 'ip link set lo up; ip link add eth0 type veth peer name port${last} netns ${process.pid}
          ip addr add 10.77.0.${last}/24 dev eth0; ip link set eth0 up'
        ip link set port${last} master hub up`);
      numbers.set(at, last);
      writeHosts();
      const command = ["nsenter", `--net=${network}`, "unshare", "--uts", "sh", "-ec", `hostname app-${at}; exec "$@"`, "sh"];
      return { command, environment: { HOST: "0.0.0.0" }, url: `http://10.77.0.${last}:8080` };
    },
    halt(at) {
      shell(`ip link delete port${numbers.get(at)}`);
      numbers.delete(at);
      writeHosts();
    },
  };
}
