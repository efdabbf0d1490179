/**
 * Writes down the types of everything that the released package exports, from its built
 * declarations: each function, each member of each class, each option and result, with what they
 * refer to. What comes out compares itself with the package of today when it is compiled: see the
 * text at its head.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  type ClassDeclaration,
  isClassDeclaration,
  isConstructorDeclaration,
  isFunctionDeclaration,
  isInterfaceDeclaration,
  isMethodDeclaration,
  isVariableDeclaration,
} from "typescript/ast";
import { API, type Symbol as Named, type Project, SymbolFlags } from "typescript/sync";
import { ANYTHING, type Callable, intersection, TypeTexts } from "./type-texts.ts";

/** The package's entries, by the names that they have in the output. */
export const ENTRIES = {
  holdfast: "index",
  client: "client/index",
  grpc: "client/grpc/index",
  concurrency: "client/concurrency/index",
  fastify: "fastify/index",
  msgpack: "client/msgpack",
  testing: "testing/index",
} as const;

export type EntryName = keyof typeof ENTRIES;
const NAMES = Object.keys(ENTRIES) as EntryName[];

/** Only the package makes their instances. */
const MADE = new Set([
  "AuthClient",
  "ClusterClient",
  "EtcdClient",
  "Lease",
  "LeaseClient",
  "MaintenanceClient",
  "View",
  "Watcher",
  "TestCluster",
  "TestEtcd",
]);

const head = (release: string): string => `/**
 * The types that commit ${release} exports, and their comparison with today's. make/main.ts writes
 * this file. A compiler error here is a break for users. Edit the file only for a break that the
 * changelog lists, or for a name that the release's manual does not show.
 */`;

/** @param valuesOf what there is of an entry at run time */
export async function makeDeclarations(
  release: string,
  checkout: string,
  valuesOf: (entry: EntryName) => Promise<readonly string[]>,
): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-declarations-"));
  const config = join(directory, "tsconfig.json");
  const fileOf = (entry: EntryName): string => join(checkout, "dist", `${ENTRIES[entry]}.d.ts`);
  const compilerOptions = {
    module: "nodenext",
    target: "es2023",
    lib: ["es2023", "esnext.disposable"],
    strict: true,
    exactOptionalPropertyTypes: true,
  };
  writeFileSync(
    config,
    JSON.stringify({ compilerOptions: { ...compilerOptions, skipLibCheck: true, noEmit: true, types: [] }, files: NAMES.map(fileOf) }),
  );
  const api = new API();
  try {
    const project = api.createSnapshot({ openProjects: [config] }).getConfiguredProject(config);
    if (project === undefined) throw new Error("the declarations cannot be read");
    const exported = new Map(NAMES.map((entry) => [entry, exportsOf(project, fileOf(entry))]));
    const classes = new Map<Named, string>();
    for (const [entry, symbols] of exported) {
      for (const [name, symbol] of symbols)
        if (symbol.flags & SymbolFlags.Class && !classes.has(symbol)) classes.set(symbol, `${entry}.${name}`);
    }
    const texts = new TypeTexts(project, checkout, classes);
    const checks: string[] = [];
    for (const [entry, symbols] of exported) checks.push(...compareEntry(entry, symbols, new Set(await valuesOf(entry)), texts));
    for (const [symbol, today] of classes) checks.push(compareClass(symbol, today, texts));
    const imports = NAMES.map((entry) => `import * as ${entry} from "${sourceOf(entry)}";`);
    return [
      head(release),
      'import type { FastifyPluginAsync, FastifyReply, FastifyRequest } from "fastify";',
      'import type { Registry } from "prom-client";',
      ...imports,
      "",
      "type Nothing<Missing extends never> = Missing;",
      `type ${ANYTHING} = ReturnType<typeof JSON.parse>;`,
      "",
      ...texts.declarations,
      "",
      ...checks,
      "",
    ].join("\n");
  } finally {
    api.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

function sourceOf(entry: EntryName): string {
  return `../../../../src/${ENTRIES[entry]}.ts`;
}

function exportsOf({ program, checker }: Project, path: string): ReadonlyMap<string, Named> {
  const file = program.getSourceFile(path);
  const module = file === undefined ? undefined : checker.getSymbolAtLocation(file);
  if (module === undefined) throw new Error(`${path} is no module`);
  return new Map(
    checker
      .getExportsOfModule(module)
      .map((symbol) => [symbol.name, symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol]),
  );
}

function compareEntry(entry: EntryName, symbols: ReadonlyMap<string, Named>, values: ReadonlySet<string>, texts: TypeTexts): string[] {
  const title = `${entry[0]?.toUpperCase()}${entry.slice(1)}`;
  const members = [...symbols]
    .filter(([name]) => values.has(name))
    .map(([name, symbol]) => `readonly ${name}: ${valueType(symbol, texts)};`);
  texts.declarations.push(`export interface ${title}Exports {\n${members.join("\n")}\n}`);
  const checks = [`export const ${entry}Exports: ${title}Exports = ${entry};`];
  const types = [...symbols]
    .filter(([, { flags }]) => flags & (SymbolFlags.Class | SymbolFlags.Interface | SymbolFlags.TypeAlias))
    .map(([name]) => name);
  if (types.length > 0)
    checks.push(`export type { ${types.map((name) => `${name} as ${title}${name}`).join(", ")} } from "${sourceOf(entry)}";`);
  for (const [name, symbol] of symbols) {
    const face = texts.declarationsOf(symbol).find(isInterfaceDeclaration);
    if (face === undefined) continue;
    const given = face.typeParameters?.some((one) => one.defaultType === undefined)
      ? `<${face.typeParameters.map((one) => (one.constraint === undefined ? "unknown" : "never")).join(", ")}>`
      : "";
    const then = texts.named(symbol);
    checks.push(`export type ${title}${name}Members = Nothing<Exclude<keyof ${then}${given}, keyof ${entry}.${name}${given}>>;`);
  }
  return checks;
}

/** What a function, constant or class is as a value. */
function valueType(symbol: Named, texts: TypeTexts): string {
  const nodes = texts.declarationsOf(symbol);
  const overloads = nodes.filter(isFunctionDeclaration).map((one) => texts.signature(one as unknown as Callable));
  if (overloads.length > 0) return intersection(overloads);
  const constant = nodes.find(isVariableDeclaration)?.type;
  if (constant !== undefined) return texts.of(constant);
  const node = nodes.find(isClassDeclaration);
  if (node === undefined) throw new Error(`what kind of value is ${symbol.name}?`);
  return classValue(symbol, node, texts);
}

function classValue(symbol: Named, node: ClassDeclaration, texts: TypeTexts): string {
  const lines = [`readonly prototype: unknown;`];
  const parameters = texts.parametersOf(node.typeParameters, true);
  const given = node.typeParameters === undefined ? "" : `<${node.typeParameters.map((one) => one.name.getText()).join(", ")}>`;
  const constructed = node.members.find(isConstructorDeclaration);
  const taken = constructed?.parameters.map((one) => texts.of(one)).join(", ") ?? "";
  // Whoever cannot have what it takes does not call it.
  if (!MADE.has(symbol.name) && !taken.includes(ANYTHING)) lines.push(`new ${parameters}(${taken}): ${texts.membersOf(symbol)}${given};`);
  for (const member of node.members) {
    if (isMethodDeclaration(member) && /^(?:\/\*\*[\s\S]*?\*\/\s*)*static /.test(member.getText())) {
      lines.push(`readonly ${member.name.getText()}: ${texts.signature(member as unknown as Callable)};`);
    }
  }
  return `{ ${lines.join(" ")} }`;
}

function compareClass(symbol: Named, today: string, texts: TypeTexts): string {
  const node = texts.declarationsOf(symbol).find(isClassDeclaration) as ClassDeclaration;
  const parameters = texts.parametersOf(node.typeParameters, false);
  const given = node.typeParameters === undefined ? "" : `<${node.typeParameters.map((one) => one.name.getText()).join(", ")}>`;
  const name = `${symbol.name[0]?.toLowerCase()}${symbol.name.slice(1)}Members`;
  return `export const ${name} = ${parameters}(now: ${today}${given}): ${texts.membersOf(symbol)}${given} => now;`;
}
