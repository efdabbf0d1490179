/**
 * The `locks` call: holders and waiters of locks and elections.
 *
 * A lock or election consists of keys `NAME/ID`, each attached to the lease whose hexadecimal ID
 * ends the key. A read-write lock has the leased keys `NAME/read/TIME` and `NAME/write/TIME`. Locks
 * can therefore be found by iterating over the leases, without scanning the store. The `identity`
 * option of `runWhileLeader` adds the key `__NAME/candidates/IDENTITY` to the same lease.
 */

import { base64Text, type KeyString, utf8Text } from "../../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../../base/bytes/range-end.ts";
import { TextMap } from "../../../base/collections/text-map.ts";
import { hexId, type LeaseId } from "../../../base/ids.ts";
import { type ClaimMode, claimIn, holdersAmong, isEmbeddedClaim } from "../../../layouts/lock-claims.ts";
import type { Lessor } from "../../../lease/index.ts";
import type { KnownChange, StoreBrowser } from "../../../mvcc/index.ts";
import type { ListedClaim, Lock, LocksResponse } from "../../ui/contract.ts";
import { type CallBudget, withReadView } from "./call-budget.ts";
import { type ConsoleCore, type ConsoleHandler, Reader } from "./console-core.ts";
import { timed } from "./history.ts";
import { RemainingTtls } from "./remaining-ttls.ts";
import { encoded, Fields, nextPage } from "./request.ts";

const CLAIMS_MAX = 100;
/** Bounds the search for an older key under a lock's name. */
const NEIGHBOURS_MAX = 1000;
const VALUE_BYTES = 1024;
const CANDIDATES = "/candidates/";
/** Bounds the work for a key with many underscores. */
const MARKS_MAX = 4;
const NO_KEY = "" as KeyString;

interface Leased {
  readonly key: KeyString;
  readonly lease: LeaseId;
  readonly mode: ClaimMode;
}

interface Found extends Leased {
  readonly change: KnownChange;
}

export const locks: ConsoleHandler = async (core, request, context) => {
  const fields = new Fields(request);
  const only = fields.bytes("name");
  const prefix = only ?? fields.bytes("prefix") ?? NO_KEY;
  const limit = fields.number("limit", { least: 1, most: 1000, otherwise: 100 });
  const page = fields.next();
  fields.end();
  const reader = await Reader.of(core, context);
  await core.member.access.requireUser(context);
  const readsAll = reader.mayReadPrefix(only === undefined ? prefix : (`${only}/` as KeyString));
  return withReadView(core, context, undefined, async (browser, budget): Promise<LocksResponse> => {
    const names = new FirstNames(page?.key ?? prefix, prefix, limit);
    const identities = new TextMap<string, KeyString>();
    await budget.each(leasedKeys(core.member.state.lessor), ([key, lease, end]) => {
      const bare = key.endsWith(end) ? (key.slice(0, -end.length) as KeyString) : undefined;
      // An embedded client's record ends with its lease ID, like a claim.
      const records = key.includes(CANDIDATES) ? [...identitiesIn(bare ?? key)] : [];
      if (records.length === 0) {
        const claim = claimIn(key, end);
        if (claim === undefined || (only !== undefined && claim.name !== only)) return;
        if (readsAll || reader.mayReadPrefix(`${claim.name}/` as KeyString))
          names.add(claim.name as KeyString, { key, lease, mode: claim.mode });
      } else if (reader.mayRead(key)) {
        for (const [name, identity] of records) identities.set(`${lease} ${name}`, identity);
      }
    });
    const { found, next } = names.end();
    const described = await describeLocks(core, browser, budget, found, identities, new RemainingTtls(core, context));
    reader.confirm();
    return {
      revision: String(browser.revision),
      locks: described,
      restricted: !readsAll,
      ...(next === undefined ? {} : { next: nextPage(browser.revision, next) }),
    };
  });
};

/** Yields each leased key with its lease and the suffix that it has if it is a lock claim. */
export function* leasedKeys(lessor: Lessor): Generator<readonly [KeyString, LeaseId, string], void, undefined> {
  for (const lease of lessor.unorderedIds()) {
    const end = `/${hexId(lease)}`;
    // Yield for leases without keys too, so that they count against the time budget.
    yield [NO_KEY, lease, end];
    for (const key of lessor.attachedKeys(lease)) yield [key, lease, end];
  }
}

/**
 * The lock names and identities that the key can stand for. A client's namespace may precede the
 * "__", and may itself contain "__".
 */
function* identitiesIn(key: KeyString): Generator<readonly [name: string, identity: KeyString], void, undefined> {
  const end = key.lastIndexOf(CANDIDATES);
  const identity = key.slice(end + CANDIDATES.length, end + CANDIDATES.length + VALUE_BYTES) as KeyString;
  for (let at = key.indexOf("__"), tries = 0; at >= 0 && at < end && tries < MARKS_MAX; at = key.indexOf("__", at + 1), tries += 1)
    yield [key.slice(0, at) + key.slice(at + 2, end), identity];
}

/** Groups claims by name, keeping only the first `limit` names starting at `from`. */
class FirstNames {
  readonly #from: KeyString;
  readonly #prefix: KeyString;
  readonly #limit: number;
  readonly #names = new TextMap<KeyString, Leased[]>();
  /** This name and greater ones belong to later pages. */
  #end: KeyString | undefined;

  constructor(from: KeyString, prefix: KeyString, limit: number) {
    this.#from = from;
    this.#prefix = prefix;
    this.#limit = limit;
  }

  add(name: KeyString, claim: Leased): void {
    if (name < this.#from || !name.startsWith(this.#prefix) || (this.#end !== undefined && name >= this.#end)) return;
    const claims = this.#names.get(name);
    if (claims !== undefined) claims.push(claim);
    else {
      this.#names.set(name, [claim]);
      if (this.#names.size > 4 * this.#limit) this.#cut();
    }
  }

  end(): { readonly found: readonly [KeyString, readonly Leased[]][]; readonly next: KeyString | undefined } {
    this.#cut();
    return { found: [...this.#names].sort(([a], [b]) => (a < b ? -1 : 1)), next: this.#end };
  }

  #cut(): void {
    const names = [...this.#names.keys()].sort();
    if (names.length <= this.#limit) return;
    this.#end = names[this.#limit];
    for (const name of names.slice(this.#limit)) this.#names.delete(name);
  }
}

/** Describes the locks that still have claims. Their values are read in one batch. */
async function describeLocks(
  core: ConsoleCore,
  browser: StoreBrowser,
  budget: CallBudget,
  names: readonly (readonly [KeyString, readonly Leased[]])[],
  identities: TextMap<string, KeyString>,
  left: RemainingTtls,
): Promise<Lock[]> {
  const locks: Lock[] = [];
  const shown: (Found & { readonly claims: ListedClaim[]; readonly seconds: number | undefined })[] = [];
  for (const [name, claims] of names) {
    const found = claimsThere(browser, claims);
    if (found.length === 0) continue;
    const described: ListedClaim[] = [];
    const blocker = await blockerOf(browser, name, found);
    const held = { holders: holdersAmong(found), ...(blocker === undefined ? {} : { blocker: encoded(blocker) }) };
    locks.push({ name: encoded(name), claims: described, count: found.length, ...held });
    const some = found.slice(0, CLAIMS_MAX);
    const times = await Promise.all(some.map(({ lease }) => left.of(lease)));
    shown.push(...some.map((one, i) => ({ ...one, claims: described, seconds: times[i] })));
    await budget.maybeYield();
  }
  await browser.pairs(
    shown.map(({ change }) => change),
    (pair, at) => {
      const { lease, mode, change, claims, seconds } = shown[at] as (typeof shown)[0];
      const value = pair?.valueBytes ?? new Uint8Array(0);
      const identity = identities.get(`${lease} ${change.key.slice(0, change.key.lastIndexOf("/"))}`);
      claims.push({
        key: encoded(change.key),
        lease: String(lease),
        mode,
        createRevision: String(change.create),
        ...since(core, change.create),
        ...(identity === undefined ? {} : { identity: encoded(identity) }),
        value: base64Text(value.subarray(0, VALUE_BYTES)),
        size: value.length,
        grantedTtl: core.member.state.lessor.grantedTtl(lease) ?? 0,
        ...(seconds === undefined ? {} : { left: seconds }),
      });
    },
  );
  return locks;
}

/** The key for which the first claim waits, if it is an etcd client's. See `Lock.blocker`. */
async function blockerOf(browser: StoreBrowser, name: KeyString, claims: readonly Found[]): Promise<KeyString | undefined> {
  const first = (claims[0] as Found).change;
  const folder = `${name}/` as KeyString;
  if (browser.countNow(folder, endOfPrefix(folder)) === claims.length) return undefined;
  const keys = await browser.keys(folder, endOfPrefix(folder), NEIGHBOURS_MAX);
  let blocker = keys.find(({ create }) => create < first.create)?.key;
  await browser.pairs([first], (pair) => {
    if (pair !== undefined && isEmbeddedClaim(utf8Text(pair.valueBytes.subarray(-VALUE_BYTES)))) blocker = undefined;
  });
  return blocker;
}

/** Returns the claims that still exist, oldest first. */
function claimsThere(browser: StoreBrowser, claims: readonly Leased[]): Found[] {
  const found: Found[] = [];
  for (const claim of claims) {
    const change = browser.find(claim.key);
    if (change !== undefined) found.push({ ...claim, change });
  }
  return found.sort((a, b) => a.change.create - b.change.create || a.change.sub - b.change.sub);
}

function since(core: ConsoleCore, revision: number): { readonly since?: number } {
  const { time } = timed(core, revision);
  return time === undefined ? {} : { since: time };
}
