/** The files in `deploy` use only settings and metrics that exist. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { parse, parseAllDocuments } from "yaml";
import { parseCommandLine, readEnvironment } from "../../src/cli/flags.ts";
import { resolveConfig, type SettingName, toConfig } from "../../src/config/index.ts";
import { ServerMetrics } from "../../src/observability/metrics/index.ts";
import { ROOT } from "../support/built.ts";

const read = (path: string): string => readFileSync(join(ROOT, "deploy", path), "utf8");
const VERSION: string = JSON.parse(read("../package.json")).version;

interface Container {
  readonly args: readonly string[];
  readonly env: readonly { readonly name: string; readonly value?: string }[];
}

interface ComposeService {
  readonly command: readonly string[];
  readonly entrypoint: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
}

/** The certificates are where the pods are, so the URLs cannot be secure here. */
function withoutFiles(values: ReadonlyMap<SettingName, unknown>): ReadonlyMap<SettingName, unknown> {
  return new Map([...values].filter(([name]) => !/-(file|auth)$/.test(name)));
}

describe("deploy", () => {
  it("starts the pods of Kubernetes with settings that a server takes", () => {
    const [set] = parseAllDocuments(read("kubernetes/three/members.yaml")).map((document) => document.toJS());
    const [{ args, env }] = set.spec.template.spec.containers as [Container];
    const variables = Object.fromEntries(env.map(({ name, value = "" }) => [name, value]));
    const [founders = "", kubernetes, ...flags] = args.map((text) =>
      text
        .replace("$(FOUNDERS)", variables.FOUNDERS ?? "")
        .replace(/^(--listen\S+=)https/, "$1http")
        .replaceAll("$(POD_NAME)", "holdfast-1")
        .replaceAll("$(NAMESPACE)", "stores"),
    );
    expect(kubernetes).toBe("--kubernetes");
    const { server } = resolveConfig(toConfig(withoutFiles(parseCommandLine(flags).values)));
    expect(founders.split(",")).toHaveLength(3);
    expect(founders.split(",")).toContain(server.initialAdvertisePeerUrls[0]);
  });

  it.each([undefined, "as Compose fills it in ".repeat(2)])("starts the services of Compose with the secret %j", (secret) => {
    const text = read("compose.yaml").replaceAll(/\$\{ETCD_CLUSTER_SECRET:\+s\}/g, secret === undefined ? "" : "s");
    for (const [name, { command, environment, entrypoint }] of Object.entries<ComposeService>(parse(text, { merge: true }).services)) {
      // Compose leaves out a variable without a value, unless its own environment has it.
      const { ETCD_CLUSTER_SECRET: given, ETCD_INSECURE: insecure, ...others } = environment;
      expect([given, insecure]).toEqual([null, null]);
      const line = parseCommandLine(command);
      const variables = readEnvironment(
        { ...others, ...(secret ? { ETCD_CLUSTER_SECRET: secret } : { ETCD_INSECURE: "true" }) },
        line.values,
      );
      expect({ ...variables, values: undefined, used: undefined }).toMatchObject({ unknown: [], conflicts: [], problems: [] });
      const { server } = resolveConfig(toConfig(new Map([...line.values, ...variables.values])));
      expect(server.initialAdvertisePeerUrls).toEqual([`${secret === undefined ? "http" : "https"}://${name}:2380`]);
      expect(entrypoint[2]?.split(",")).toContain(server.initialAdvertisePeerUrls[0]);
    }
  });

  it("has variables in /etc/default/holdfast that a server takes", () => {
    const lines = [...read("systemd/default").matchAll(/^# (ETCD_\w+)="(.*)"$/gm)].map(([, name = "", value = ""]) => [name, value]);
    expect(lines.length).toBeGreaterThan(10);
    expect(readEnvironment(Object.fromEntries(lines), new Map())).toMatchObject({ unknown: [], problems: [], outdated: [] });
  });

  it("uses only existing metrics in dashboards and alerts", async () => {
    const metrics = new ServerMetrics();
    metrics.prefixLimits.bind(() => [{ prefix: "a/", keys: 1, bytes: 9, historyBytes: 0, bytesMax: 99, keysMax: 9, rejections: 0 }]);
    const known = await metrics.text();
    const { groups } = parse(read("monitoring/alerts.yaml"));
    const { panels } = JSON.parse(read("monitoring/dashboard.json"));
    const expressions: string[] = [
      ...groups.flatMap(({ rules }: { rules: { expr: string }[] }) => rules.map(({ expr }) => expr)),
      ...panels.flatMap(({ targets }: { targets: { expr: string }[] }) => targets.map(({ expr }) => expr)),
    ];
    const names = expressions.flatMap((text) => text.match(/\b(?:nodejs|holdfast_(?:quota|memory|log|prefix))_\w+/g) ?? []);
    expect(names.length).toBeGreaterThan(5);
    expect(names.filter((name) => !known.includes(`# TYPE ${name} `))).toEqual([]);
  });

  it("gives the Helm chart the version of the package", () => {
    expect(parse(read("helm/holdfast/Chart.yaml"))).toMatchObject({ version: VERSION, appVersion: VERSION });
  });

  it("reports the version of the package in holdfast_build_info", async () => {
    expect(await new ServerMetrics().text()).toContain(`\nholdfast_build_info{commit="unknown",version="${VERSION}"} 1\n`);
  });
});
