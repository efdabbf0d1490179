/** Finds the fields that a schema strips from a value or adds to it, at any depth. */
import { InvalidUseError } from "./errors.ts";
import { fingerprint, typeName } from "./fingerprint.ts";

/** A change of one field of an object. Undefined removes the field. */
export interface FieldEdit {
  readonly holder: object;
  readonly name: string;
  readonly value: unknown;
}

/** The fields of an object that only the stored form has, and the children that have such fields. */
export interface Stripped {
  readonly fields: ReadonlyMap<string, unknown>;
  /** The names of its other fields. */
  readonly known: readonly unknown[];
  readonly below: ReadonlyMap<unknown, Stripped>;
  /** The fingerprints of a list's items, by which deep copies are recognized. */
  readonly items: readonly string[];
}

/** An enumerable property, so that `{ ...item }` keeps it wherever it moves. Codecs ignore symbols. */
const STRIPPED = Symbol("fields that the schema strips");

function childrenOf(value: unknown): Map<unknown, unknown> {
  const type = typeName(value);
  if (type === "Object") return new Map(Object.entries(value as object).filter(([, field]) => field !== undefined));
  if (type === "Map") return value as Map<unknown, unknown>;
  return new Map(isList(value) ? [...value].entries() : []);
}

function isList(value: unknown): value is Iterable<unknown> {
  return Array.isArray(value) || typeName(value) === "Set";
}

/** The children of two forms of one value, if they correspond to each other. Each object is visited once. */
function pairOf(first: unknown, second: unknown, seen: Set<unknown>): [Map<unknown, unknown>, Map<unknown, unknown>] | undefined {
  if (typeof first !== "object" || first === null || seen.has(first) || typeName(first) !== typeName(second)) return undefined;
  seen.add(first);
  const [ours, theirs] = [childrenOf(first), childrenOf(second)];
  return isList(first) && ours.size !== theirs.size ? undefined : [ours, theirs];
}

/** The edits that give `input` exactly the fields of `output`. Fields that both have keep their values. */
export function editsToward(input: unknown, output: unknown, edits: FieldEdit[] = [], seen = new Set<unknown>()): FieldEdit[] {
  const [given, wanted] = pairOf(input, output, seen) ?? [];
  if (given === undefined || wanted === undefined) return edits;
  for (const name of new Set([...given.keys(), ...wanted.keys()])) {
    if (given.has(name) && wanted.has(name)) editsToward(given.get(name), wanted.get(name), edits, seen);
    else if (typeName(input) === "Object") edits.push({ holder: input as object, name: name as string, value: wanted.get(name) });
  }
  return edits;
}

/** Finds what `record` lacks of its stored form, and marks the objects of `record` that lack something. */
export function markStripped(stored: unknown, record: unknown, seen = new Set<unknown>(), isItem = false): Stripped | undefined {
  const [all, known] = pairOf(stored, record, seen) ?? [];
  if (all === undefined || known === undefined) return undefined;
  const [fields, below] = [new Map<string, unknown>(), new Map<unknown, Stripped>()];
  for (const [name, child] of all) {
    if (!known.has(name) && typeName(stored) === "Object") fields.set(name as string, child);
    const inner = markStripped(child, known.get(name), seen, isList(record));
    if (inner !== undefined) below.set(name, inner);
  }
  if (fields.size + below.size === 0) return undefined;
  const stripped = {
    fields,
    known: [...known.keys()],
    below,
    items: isList(record) ? Array.from(record, (item) => fingerprint(item)) : [],
  };
  // A frozen object stays unmarked, and is found by its place or its fingerprint. So is a
  // dictionary, whose schema would reject a symbol as a key if the change parses it.
  if (!isList(record) && (isItem || fields.size > 0)) Reflect.set(record as object, STRIPPED, stripped);
  return stripped;
}

/**
 * The edits that put the stripped fields back into `next`, the stored form of `changed`. A field that
 * `changed` sets to undefined stays out.
 * @param atPlace what was stripped at this place before the change
 * @throws InvalidUseError if a list's item may be a changed copy of one that has such fields
 */
export function editsToKeep(
  next: unknown,
  changed: unknown,
  atPlace: Stripped | undefined,
  edits: FieldEdit[] = [],
  seen = new Set<unknown>(),
): FieldEdit[] {
  const [written, given] = pairOf(next, changed, seen) ?? [];
  if (written === undefined || given === undefined) return edits;
  const stripped = markOf(changed) ?? (isOtherVariant(given, atPlace) ? undefined : atPlace);
  for (const [name, value] of stripped?.fields ?? []) {
    const isRemoved = Object.hasOwn(changed as object, name) && !given.has(name);
    if (!isRemoved && !written.has(name)) edits.push({ holder: next as object, name, value });
  }
  const below = isList(changed) ? matchItems(given, stripped) : stripped?.below;
  for (const [name, child] of written) editsToKeep(child, given.get(name), below?.get(name), edits, seen);
  return edits;
}

/** A new object that has both lost and gained fields is another variant of a union, and no copy. */
function isOtherVariant(given: ReadonlyMap<unknown, unknown>, before: Stripped | undefined): boolean {
  if (before === undefined || before.fields.size === 0) return false;
  return before.known.some((name) => !given.has(name)) && [...given.keys()].some((name) => !before.known.includes(name));
}

function markOf(value: unknown): Stripped | undefined {
  return (value as { [STRIPPED]?: Stripped } | null | undefined)?.[STRIPPED];
}

/** Positions say nothing, because a change may sort or filter the list. */
function matchItems(items: ReadonlyMap<unknown, unknown>, list: Stripped | undefined): Map<unknown, Stripped | undefined> {
  const matches = new Map<unknown, Stripped | undefined>();
  if (list === undefined) return matches;
  const marks = new Set(Array.from(items.values(), markOf));
  const left = list.items.map((print, at) => (list.below.has(at) && marks.has(list.below.get(at)) ? undefined : print));
  let hasOthers = false;
  for (const [at, item] of items) {
    if (markOf(item) !== undefined) continue;
    const before = left.indexOf(fingerprint(item));
    hasOthers ||= before < 0;
    if (before >= 0) left[before] = undefined;
    matches.set(at, list.below.get(before));
  }
  if (hasOthers && left.some((print, at) => print !== undefined && list.below.has(at)))
    throw new InvalidUseError(
      "an update replaces items of a list that have stored fields which the schema lacks; " +
        "copy each item with { ...item } to keep those fields, or use put to drop them",
    );
  return matches;
}
