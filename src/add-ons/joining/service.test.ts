import { expect, it } from "vitest";
import { type Service, serviceMismatch } from "./service.ts";

const named = (names: string, more: Partial<Service> = {}): Service => ({ token: "t", names: names.split(","), peers: [], ...more });
const listed = (peers: string, more: Partial<Service> = {}): Service => ({ token: "t", names: [], peers: [...peers], ...more });

// The members run at the addresses 1, 2 and 3.
it.each<[string, boolean, Service, Service | undefined]>([
  ["the same name", true, named("app"), named("app")],
  ["another name", false, named("blog"), named("app")],
  ["another token", false, named("app", { token: "u" }), named("app")],
  ["another namespace", false, named("app", { namespace: "a" }), named("app", { namespace: "b" })],
  ["an unknown namespace", true, named("app"), named("app", { namespace: "b" })],
  ["an old and a new name", true, named("app,shop"), named("app")],
  ["a longer list", true, listed("14567"), listed("1")],
  ["a shorter list", true, listed("9"), listed("129")],
  ["a list with one entry replaced", true, listed("234"), listed("123")],
  ["a list with one reused address", false, listed("345"), listed("123")],
  ["the same list in another namespace", false, listed("123", { namespace: "a" }), listed("123", { namespace: "b" })],
  ["the same list and a new name", true, listed("123", { names: ["app"] }), listed("123")],
  ["the same list and another name", false, listed("123", { names: ["blog"] }), listed("123", { names: ["app"] })],
  ["a DNS name, at a cluster with a list", false, named("app"), listed("123")],
  ["a DNS name, at an operator's cluster", false, named("app"), undefined],
  ["a list that names an operator's member", true, listed("145"), undefined],
  ["another token and one address of an operator's member", false, listed("145", { token: "u" }), undefined],
  ["a name and one address of an operator's member", false, listed("145", { names: ["app"] }), undefined],
  ["another token and the list of an operator's cluster", true, listed("1234", { token: "u" }), undefined],
])("a replica with %s belongs to the service: %s", (_, belongs, applicant, own) => {
  expect(serviceMismatch(applicant, own ?? { token: "t" }, ["1", "2", "3"]) === undefined).toBe(belongs);
});
