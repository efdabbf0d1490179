/**
 * Every flag that etcd's `--help` names: taken as etcd takes it, or told in
 * docs/reference/configuration.md.
 */
import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { parseConfigFile } from "../../../src/config/index.ts";
import { isSettingName, SETTING_NAMES, settingSpec } from "../../../src/config/settings.ts";
import { perform } from "./stage.ts";

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), "utf8");
const FLAGS = read("test/golden/etcd-flags.txt").trim().split("\n");
/** In the help of etcd 3.7.1, which refuses them itself. */
const GONE = ["discovery", "discovery-proxy"];

it("etcd's flags are accepted, and those without effect are documented", () => {
  expect(FLAGS.length).toBeGreaterThan(100);
  expect(FLAGS.filter((name) => !isSettingName(name))).toEqual(GONE);
  const [, told = ""] = read("docs/reference/configuration.md").split("## Settings without effect");
  const idle = SETTING_NAMES.filter((name) => settingSpec(name).noEffect !== undefined);
  expect(idle.length).toBeGreaterThan(5);
  expect(idle.filter((name) => !told.includes(`\`--${name}\``))).toEqual([]);
});

it("old flag names map to their successors, also in variables and files, and the current name wins", async () => {
  const environment = {
    ETCD_EXPERIMENTAL_MAX_LEARNERS: "3",
    ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK: "true",
    ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME: "1h",
    ETCD_CORRUPT_CHECK_TIME: "2h",
    ETCD_EXPERIMENTAL_NONSENSE: "1",
  };
  const stage = perform(["--name", "n1"], { environment });
  await stage.listening;
  const taken = { maxLearners: 3, corruptCheckTime: 7_200_000, featureGates: { InitialCorruptCheck: true } };
  expect(stage.started[0]).toMatchObject(taken);
  expect(stage.log().filter(({ successor }) => successor !== undefined)).toHaveLength(2);
  stage.signal("SIGTERM");
  await stage.ending;

  const file = [
    "experimental-max-learners: 3",
    "experimental-initial-corrupt-check: true",
    "experimental-corrupt-check-time: 3600000000000",
    "corrupt-check-time: 7200000000000",
    "enable-v2: false",
  ];
  const { config, unknownKeys, outdatedKeys } = parseConfigFile(file.join("\n"));
  expect(config).toMatchObject(taken);
  expect(unknownKeys).toEqual(["enable-v2"]);
  expect(outdatedKeys.map(({ successor }) => successor)).toEqual(["--max-learners", "--feature-gates=InitialCorruptCheck=true"]);
});
