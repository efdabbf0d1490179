import { expect, it } from "vitest";
import { readOptions } from "./options.ts";

const SERVER = ["--server", process.execPath];

it("runs the chosen rows of the documents benchmark in a fixed order, after those that they need", () => {
  expect(readOptions([...SERVER, "--only", "keys,namespace"]).rows).toEqual(["fill", "namespace", "keys"]);
  expect(readOptions([...SERVER, "--only", "catch-up"]).rows).toEqual(["fill", "updates", "catch-up"]);
});

it("passes Node's flags to holdfast, and not to etcd", () => {
  const { kinds } = readOptions([...SERVER, "--against", process.execPath, "--node-flags=--cpu-prof --trace-gc"]);
  expect(kinds.map(({ command }) => command.slice(1, -1))).toEqual([["--cpu-prof", "--trace-gc"], []]);
});
