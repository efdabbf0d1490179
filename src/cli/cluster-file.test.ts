import { expect, it } from "vitest";
import { parseClusterFile } from "./cluster-file.ts";

const A = { name: "a", clientUrl: "http://127.0.0.1:1", peerUrl: "http://127.0.0.1:2", dataDir: "a" };
const B = { name: "b", clientUrl: "http://127.0.0.1:3", peerUrl: "http://127.0.0.1:4", dataDir: "b" };
const withSecond = (member: unknown): string => JSON.stringify({ token: "t", members: [A, member] });

it.each(["utf8", "utf16le"] as const)("accepts a byte order mark in %s", (encoding) => {
  expect(parseClusterFile(Buffer.from(`\uFEFF${withSecond(B)}`, encoding), "c.json")).toEqual({ token: "t", members: [A, B] });
});

it.each([
  ["", "not valid JSON"],
  ['{\n"token": "t",\n}', "line 3"],
  ["null", "the file is null, but must be an object with token, members"],
  ['{"members": []}', "token is missing"],
  ['{"token": 1, "members": []}', "token is 1, but must be a string"],
  ['{"token": "t", "members": {}}', "members is {}, but must be a list"],
  [withSecond("b"), 'members[1] is "b", but must be an object'],
  [withSecond({ ...B, peerUrl: undefined, peerURL: B.peerUrl }), 'members[1].peerUrl is missing; "peerURL" is not a known field'],
  [withSecond({ ...B, dataDir: 7 }), "members[1].dataDir is 7"],
  [withSecond({ ...B, clientUrl: "127.0.0.1:3" }), 'members[1].clientUrl is "127.0.0.1:3", but must be a URL'],
  [withSecond({ ...B, clientUrl: A.peerUrl }), "must differ from members[0].peerUrl"],
])("names the file and the mistake in %j", (text, message) => {
  const parse = (): unknown => parseClusterFile(Buffer.from(text), "c.json");
  expect(parse).toThrow(/^c\.json: /);
  expect(parse).toThrow(message);
});
