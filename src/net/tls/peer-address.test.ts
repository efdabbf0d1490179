import { expect, test } from "vitest";
import { coversAddress, type NameResolver } from "./peer-address.ts";

const ADDRESS = "10.9.0.10";
const POD = "holdfast-0.holdfast.ns.svc";
const OTHER_SERVICE = "10-9-0-10.holdfast-client.ns.svc.cluster.local";

function resolver(reverse: readonly string[], forward: Readonly<Record<string, readonly string[]>>): NameResolver {
  return {
    primaryName: async () => reverse.slice(0, 1),
    allNames: async () => reverse,
    addresses: async (name) => forward[name] ?? [],
  };
}

test.for([
  ["the first reverse name", "*.holdfast.ns.svc.cluster.local", [`${POD}.cluster.local.`], {}],
  ["a later reverse name", "*.holdfast.ns.svc.cluster.local", [OTHER_SERVICE, `${POD}.cluster.local`], {}],
  ["an exact later reverse name", "alias", ["canonical", "alias"], {}],
  ["any address of an exact name", POD, [], { [POD]: ["10.9.0.11", ADDRESS] }],
  ["a short name that resolves to it", "*.holdfast.ns.svc", [OTHER_SERVICE, `${POD}.corp.example`], { [POD]: [ADDRESS] }],
] as const)("accepts an address by %s", async ([, host, reverse, forward]) => {
  expect(await coversAddress([host], ADDRESS, resolver(reverse, forward))).toBe(true);
});

test.for([
  ["it has no name", [], {}],
  ["its short name does not resolve", [`${POD}.elsewhere.example`], {}],
  ["its short name resolves to another address", [`${POD}.elsewhere.example`], { [POD]: ["10.9.0.11"] }],
  ["it belongs to another service", [OTHER_SERVICE], { "10-9-0-10.holdfast.ns.svc": [ADDRESS] }],
  ["the wildcard ends inside a label of its name", [`${POD}2.cluster.local`], { [POD]: [ADDRESS] }],
] as const)("rejects an address if %s", async ([, reverse, forward]) => {
  expect(await coversAddress(["*.holdfast.ns.svc"], ADDRESS, resolver(reverse, forward))).toBe(false);
});
