/**
 * Reduces declaration files to the declarations that the entry points reach. Following whole files
 * is not enough, because a public type often shares its file or an `index.ts` with a member's
 * internals. The libraries for this need an older TypeScript's compiler API.
 */
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join, posix } from "node:path";

/** The fields of a syntax node that refer to a declaration by its name. */
const REFERENCES = {
  TSTypeReference: "typeName",
  TSTypeQuery: "exprName",
  TSInterfaceHeritage: "expression",
  TSClassImplements: "expression",
  ClassDeclaration: "superClass",
};

/** Returns the new texts by path. Paths are relative to `built`, and have no extension. */
export function reachedDeclarations(built, entries) {
  // Not a static import: this file is loaded before dependencies are installed.
  const { parseSync } = createRequire(import.meta.url)("oxc-parser");
  const files = new Map();
  const open = (path) => {
    if (!files.has(path)) {
      const text = readFileSync(join(built, `${path}.d.ts`), "utf8");
      files.set(path, new DeclarationFile(path, text, parseSync(`${path}.d.ts`, text).program.body, open));
    }
    return files.get(path);
  };
  for (const entry of entries) open(entry).keepAllExports();
  return new Map([...files].flatMap(([path, file]) => (file.kept.size === 0 ? [] : [[path, file.print()]])));
}

class DeclarationFile {
  /** Statements, and the specifiers of imports and exports. */
  kept = new Set();

  constructor(path, text, statements, open) {
    Object.assign(this, { path, text, statements, open });
  }

  keepAllExports() {
    for (const statement of this.statements) {
      if (statement.type === "ExportAllDeclaration") throw new Error(`${this.path}: an entry point must name its exports`);
      if (statement.type === "TSModuleDeclaration") this.#keep(statement);
      if (statement.type !== "ExportNamedDeclaration") continue;
      for (const name of [...namesOf(statement), ...statement.specifiers.map(({ exported }) => exported.name)]) this.keepExport(name);
    }
  }

  /** Returns false if the file has no such export. */
  keepExport(name) {
    for (const statement of this.statements.filter(({ type }) => type === "ExportNamedDeclaration")) {
      if (namesOf(statement).includes(name)) return this.#keepName(name);
      const specifier = statement.specifiers.find(({ exported }) => exported.name === name);
      if (specifier === undefined) continue;
      this.kept.add(statement).add(specifier);
      return statement.source === null ? this.#keepName(specifier.local.name) : this.#follow(statement.source, specifier.local.name);
    }
    const star = this.statements.find(({ type, source }) => type === "ExportAllDeclaration" && this.#fileOf(source).keepExport(name));
    if (star !== undefined) this.kept.add(star);
    return star !== undefined;
  }

  print() {
    const texts = this.statements.map((statement, at) => {
      if (!this.kept.has(statement)) return "";
      // From the end of the previous statement, so that comments stay.
      const text = this.text.slice(this.statements[at - 1]?.end ?? 0, statement.end);
      const specifiers = (statement.specifiers ?? []).filter((one) => this.kept.has(one));
      if (specifiers.length === 0) return text;
      return text.replace(
        /\{[^{}]*\}(?=( from "[^"]+")?;$)/,
        `{ ${specifiers.map(({ start, end }) => this.text.slice(start, end)).join(", ")} }`,
      );
    });
    // Without this line, a declaration file exports all its declarations.
    return `${texts.join("").trim()}\nexport {};\n`;
  }

  /** `member` is the `b` of `a.b`. A name that the file lacks is global, or a type parameter. */
  #keepName(name, member) {
    for (const statement of this.statements) {
      if (namesOf(statement).includes(name)) this.#keep(statement);
      const specifier = statement.type === "ImportDeclaration" && statement.specifiers.find(({ local }) => local.name === name);
      if (!specifier) continue;
      this.kept.add(statement).add(specifier);
      this.#follow(statement.source, specifier.imported?.name ?? member);
    }
    return true;
  }

  #keep(statement) {
    if (this.kept.has(statement)) return;
    this.kept.add(statement);
    // The comment of a numeric field links to the enum that explains its values.
    for (const [, name] of this.text.slice(statement.start, statement.end).matchAll(/\{@link (\w+)/g)) {
      for (const linked of this.statements) if (namesOf(linked).includes(name)) this.#keep(linked);
    }
    for (const node of nodesIn(statement)) {
      const reference = node.computed ? node.key : node[REFERENCES[node.type]];
      if (node.type === "TSImportType") this.#follow(node.source, partsOf(node.qualifier)[0]);
      else if (reference) this.#keepName(...partsOf(reference));
    }
  }

  #follow(source, name) {
    if (!source.value.startsWith(".") || this.#fileOf(source).keepExport(name)) return true;
    throw new Error(`a public type in ${this.path} needs ${name} of ${source.value}, which is missing or tagged @internal`);
  }

  #fileOf({ value }) {
    return this.open(posix.join(posix.dirname(this.path), value.replace(/\.[jt]s$/, "")));
  }
}

function namesOf(statement) {
  const declaration = statement.declaration ?? statement;
  return (declaration.declarations ?? [declaration]).flatMap(({ id }) => id?.name ?? []);
}

/** `a.b.c` gives its three names. */
function partsOf(node) {
  if (node?.type === "TSQualifiedName") return [...partsOf(node.left), node.right.name];
  return node?.type === "MemberExpression" ? [...partsOf(node.object), node.property.name] : [node?.name];
}

function* nodesIn(node) {
  yield node;
  for (const child of Object.values(node)) if (typeof child === "object" && child !== null) yield* nodesIn(child);
}
