/**
 * Types as text, cut loose from the files that they were declared in: what they refer to is written
 * down beside them.
 */
import {
  type ClassDeclaration,
  isCallSignatureDeclaration,
  isClassDeclaration,
  isExpressionWithTypeArguments,
  isFunctionDeclaration,
  isGetAccessorDeclaration,
  isIndexedAccessTypeNode,
  isInterfaceDeclaration,
  isMethodDeclaration,
  isMethodSignatureDeclaration,
  isPropertyDeclaration,
  isPropertySignatureDeclaration,
  isQualifiedName,
  isTypeAliasDeclaration,
  isTypeQueryNode,
  isTypeReferenceNode,
  isVariableDeclaration,
  type Node,
  type TypeParameterDeclaration,
} from "typescript/ast";
import { type Checker, type Symbol as Named, type Project, SymbolFlags, TypeFormatFlags } from "typescript/sync";

/** Parts of the package's inside that declarations mention: nothing is promised about them. */
const INNER = new Set(["Server", "ServerMetrics", "PeerTransport"]);
/**
 * What the package's functions put into what is only handed back to it; the functions' arguments
 * are compared.
 */
const KEPT_INSIDE = new Set([
  "GetOp.options",
  "RangeOp.options",
  "PutOp.options",
  "DeleteOp.options",
  "Compare.selection",
  "HoldfastOptions.member",
]);
/** How a type that is not compared is called in the text. */
export const ANYTHING = "Anything";
/** Made of the table of settings: each member is written out. */
const WRITTEN_OUT = new Set(["SettingInputs"]);
/**
 * Words that tell what happened. More may come, so what is told is any text; who tells it to the
 * package uses one of these.
 */
const OPEN = new Set(["ClientErrorReason", "EtcdStatus", "FailureReason", "LeaseEnd", "RpcErrorReason"]);
/** Classes that are not exported, but come out of the package. */
const SHOWN = new Set(["ServerFailedError"]);

/** What functions and methods have in common. */
export interface Callable extends Node {
  readonly typeParameters?: readonly TypeParameterDeclaration[];
  readonly parameters: readonly Node[];
  readonly type?: Node;
}

type Member = ClassDeclaration["members"][number] | Node;

export function intersection(types: readonly string[]): string {
  return types.map((type) => (types.length > 1 ? `(${type})` : type)).join(" & ");
}

export class TypeTexts {
  readonly checker: Checker;
  readonly #project: Project;
  readonly #checkout: string;
  readonly #classes: ReadonlyMap<Named, string>;
  readonly #names = new Map<Named, string>();
  readonly #written = new Set<string>();
  /** Declarations that were needed so far. */
  readonly declarations: string[] = [];

  /**
   * `classes`: those whose instances only the package makes, with how today's are called; they are
   * today's wherever they are given back to it.
   */
  constructor(project: Project, checkout: string, classes: ReadonlyMap<Named, string>) {
    this.#project = project;
    this.checker = project.checker;
    this.#checkout = checkout;
    this.#classes = classes;
  }

  target(symbol: Named): Named {
    return symbol.flags & SymbolFlags.Alias ? this.checker.getAliasedSymbol(symbol) : symbol;
  }

  declarationsOf(symbol: Named): Node[] {
    return symbol.declarations.flatMap((handle) => handle.resolve(this.#project) ?? []);
  }

  /** The text of a type or a parameter, without comments. */
  of(node: Node): string {
    const file = node.getSourceFile();
    const edits: { start: number; end: number; text: string }[] = [];
    const visit = (child: Node): void => {
      const member = isIndexedAccessTypeNode(child) ? this.#memberType(child) : undefined;
      const name = isTypeReferenceNode(child)
        ? child.typeName
        : isExpressionWithTypeArguments(child)
          ? child.expression
          : isTypeQueryNode(child)
            ? child.exprName
            : undefined;
      const text = member ?? (name === undefined ? undefined : this.#reference(name, isTypeQueryNode(child)));
      if (text === undefined) {
        child.forEachChild(visit);
        return;
      }
      const whole = name === undefined || text === ANYTHING;
      edits.push({ start: (whole ? child : name).getStart(file), end: (whole ? child : name).end, text });
      if (!whole && "typeArguments" in child)
        for (const argument of (child.typeArguments as readonly Node[] | undefined) ?? []) visit(argument);
    };
    visit(node);
    const start = node.getStart(file);
    let text = file.text.slice(start, node.end);
    for (const edit of edits.sort((a, b) => b.start - a.start))
      text = text.slice(0, edit.start - start) + edit.text + text.slice(edit.end - start);
    return text.replace(/\/\*\*[\s\S]*?\*\/\s*/g, "");
  }

  /**
   * `<V, K>(key: K) => V`: as a property, because parameters of methods are not compared strictly.
   */
  signature(callable: Callable): string {
    const parameters = callable.parameters.map((one) => this.of(one)).join(", ");
    return `${this.parametersOf(callable.typeParameters, true)}(${parameters}) => ${callable.type === undefined ? "void" : this.of(callable.type)}`;
  }

  parametersOf(parameters: readonly TypeParameterDeclaration[] | undefined, defaults: boolean): string {
    if (parameters === undefined || parameters.length === 0) return "";
    const text = (one: TypeParameterDeclaration): string => (defaults ? this.of(one) : this.of(one).replace(/ = (?:string|\[\])$/, ""));
    return `<${parameters.map(text).join(", ")}>`;
  }

  /** Name of the interface with what users see of the instances of a class. */
  membersOf(symbol: Named): string {
    const name = `${symbol.name}Members`;
    if (this.#written.has(name)) return name;
    this.#written.add(name);
    const node = this.declarationsOf(symbol).find(isClassDeclaration) as ClassDeclaration;
    const [base] = node.heritageClauses?.find((clause) => clause.getText().startsWith("extends"))?.types ?? [];
    let above = "";
    if (base !== undefined && isExpressionWithTypeArguments(base)) {
      const of = this.target(this.checker.getSymbolAtLocation(base.expression) as Named);
      const given = base.typeArguments === undefined ? "" : `<${base.typeArguments.map((one) => this.of(one)).join(", ")}>`;
      above = ` extends ${this.#isOurs(of) ? this.membersOf(of) : of.name}${given}`;
    }
    this.declarations.push(this.#face(name, node.typeParameters, above, this.#members(symbol.name, node.members)));
    return name;
  }

  #face(name: string, typeParameters: readonly TypeParameterDeclaration[] | undefined, above: string, members: string): string {
    const uses = `${above} ${members}`;
    const unused = typeParameters?.map((one) => one.name.getText()).filter((one) => !new RegExp(`\\b${one}\\b`).test(uses)) ?? [];
    // A class may have `const` type parameters, but an interface may not.
    const declared = this.parametersOf(typeParameters, true).replace(/\bconst /g, "");
    const parameters = declared.replace(/\b\w+\b/g, (word) => (unused.includes(word) ? `_${word}` : word));
    if (members === "") return `export type ${name}${parameters} = ${above === "" ? "object" : above.replace(" extends ", "")};`;
    return `export interface ${name}${parameters}${above} {\n${members}\n}`;
  }

  /** Name of an interface or alias, which is written down. */
  named(symbol: Named): string {
    return this.#declare(symbol, false);
  }

  /** Undefined: it stays as it is written. */
  #reference(name: Node, asValue: boolean): string | undefined {
    const found = this.checker.getSymbolAtLocation(isQualifiedName(name) ? name.right : name);
    if (found === undefined) throw new Error(`what is ${name.getText()} in ${name.getSourceFile().fileName}?`);
    const symbol = this.target(found);
    if (symbol.flags & SymbolFlags.TypeParameter || !this.#isOurs(symbol)) return undefined;
    const today = this.#classes.get(symbol);
    if (today !== undefined) return today;
    if (INNER.has(symbol.name)) return ANYTHING;
    if (symbol.flags & SymbolFlags.Class) return SHOWN.has(symbol.name) ? this.membersOf(symbol) : ANYTHING;
    return this.#declare(symbol, asValue);
  }

  #isOurs(symbol: Named): boolean {
    return symbol.declarations.some(({ path }) => path.startsWith(`${this.#checkout}/dist/`));
  }

  #declare(symbol: Named, asValue: boolean): string {
    let name = this.#names.get(symbol);
    if (name === undefined) {
      const taken = new Set(this.#names.values());
      for (let i = 1; name === undefined || taken.has(name); i += 1) name = i === 1 ? symbol.name : `${symbol.name}${i}`;
      this.#names.set(symbol, name);
    }
    const key = `${asValue ? "value" : "type"} ${name}`;
    if (this.#written.has(key)) return name;
    this.#written.add(key);
    const nodes = this.declarationsOf(symbol);
    const text = asValue ? this.#constant(name, nodes) : this.#type(name, symbol, nodes);
    this.declarations.push(text);
    return name;
  }

  #constant(name: string, nodes: readonly Node[]): string {
    const overloads = nodes.filter(isFunctionDeclaration).map((one) => this.signature(one as unknown as Callable));
    if (overloads.length > 0) return `export declare const ${name}: ${intersection(overloads)};`;
    const type = nodes.find(isVariableDeclaration)?.type;
    if (type === undefined) throw new Error(`${name} is no constant with a type`);
    return `export declare const ${name}: ${this.of(type)};`;
  }

  #type(name: string, symbol: Named, nodes: readonly Node[]): string {
    if (WRITTEN_OUT.has(name)) return `export interface ${name} {\n${this.#writtenOut(symbol)}\n}`;
    const alias = nodes.find(isTypeAliasDeclaration);
    if (alias !== undefined) return `export type ${name}${this.parametersOf(alias.typeParameters, true)} = ${this.of(alias.type)};`;
    const face = nodes.find(isInterfaceDeclaration);
    if (face === undefined) throw new Error(`what kind of type is ${name}?`);
    const above = (face.heritageClauses ?? []).flatMap((clause) => clause.types.map((one) => this.of(one))).join(", ");
    return this.#face(name, face.typeParameters, above === "" ? "" : ` extends ${above}`, this.#members(name, face.members));
  }

  #writtenOut(symbol: Named): string {
    const type = this.checker.getDeclaredTypeOfSymbol(symbol);
    const text = (property: Named): string => {
      const of = this.checker.getTypeOfSymbol(property);
      if (of === undefined) throw new Error(`${property.name} has no type`);
      return `readonly ${property.name}?: ${this.checker.typeToString(of, undefined, TypeFormatFlags.NoTruncation)};`;
    };
    return this.checker.getPropertiesOfType(type).map(text).join("\n");
  }

  #members(owner: string, members: readonly Member[]): string {
    // The overloads of a method become one property with the intersection of their signatures.
    const types = new Map<string, string[]>();
    const calls = members.filter(isCallSignatureDeclaration).map((call) => this.of(call));
    for (const member of members.filter((one) => !isCallSignatureDeclaration(one))) {
      const [name, type] = this.#member(owner, member) ?? [];
      if (name !== undefined && type !== undefined) types.set(name, [...(types.get(name) ?? []), type]);
    }
    return [...calls, ...[...types].map(([name, overloads]) => `readonly ${name}: ${intersection(overloads)};`)].join("\n");
  }

  #member(owner: string, member: Member): [name: string, type: string] | undefined {
    const own = member.getText().replace(/^(?:\/\*\*[\s\S]*?\*\/\s*)+/, "");
    if (/^(?:#|private |protected |static |constructor\()/.test(own)) return undefined;
    // The compiler cannot compare two copies of the recursive types in the overload of `commit` for
    // operations with codecs. The compatibility run calls it instead.
    if (own.startsWith("commit(this:")) return undefined;
    const isMethod = isMethodDeclaration(member) || isMethodSignatureDeclaration(member);
    if (!isMethod && !isGetAccessorDeclaration(member) && !isPropertyDeclaration(member) && !isPropertySignatureDeclaration(member)) {
      throw new Error(`what kind of member is ${owner}: ${own}?`);
    }
    const name = member.name.getText();
    const optional =
      "questionToken" in member && member.questionToken !== undefined ? "?" : /^(?:readonly )?[\w[\].]+\?/.test(own) ? "?" : "";
    const type = isMethod ? this.signature(member as unknown as Callable) : member.type === undefined ? "unknown" : this.of(member.type);
    const shown = KEPT_INSIDE.has(`${owner}.${name}`) ? ANYTHING : OPEN.has(type) ? "string" : type;
    return [`${name}${optional}`, shown];
  }

  /** `ServerDependencies["defer"]` is what that member is, without the rest. */
  #memberType(node: Node & { readonly objectType: Node; readonly indexType: Node }): string | undefined {
    const name = /^"(\w+)"$/.exec(node.indexType.getText())?.[1];
    if (name === undefined || !isTypeReferenceNode(node.objectType)) return undefined;
    const symbol = this.target(this.checker.getSymbolAtLocation(node.objectType.typeName) as Named);
    if (!this.#isOurs(symbol) || this.#classes.has(symbol)) return undefined;
    const members = this.declarationsOf(symbol).find(isInterfaceDeclaration)?.members ?? [];
    const member = members.find((one) => "name" in one && (one.name as Node).getText() === name);
    if (member === undefined) return undefined;
    if (isMethodSignatureDeclaration(member)) return `(${this.signature(member as unknown as Callable)})`;
    return isPropertySignatureDeclaration(member) && member.type !== undefined ? `(${this.of(member.type)})` : undefined;
  }
}
