/**
 * Takes the place of fastify's router, find-my-way, under
 * `node --disallow-code-generation-from-strings`. That router compiles its routes with
 * `new Function`. This one has the methods that fastify calls, and the kinds of route that holdfast
 * has: exact paths, paths that end in `*`, and synchronous constraints.
 */
import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";

type Values = Readonly<Record<string, unknown>>;
type Handler = (req: IncomingMessage, res: ServerResponse, params: Values, store: unknown, searchParams: Values) => void;

interface Strategy {
  readonly name: string;
  deriveConstraint(req: IncomingMessage): unknown;
}

interface Route {
  readonly methods: readonly string[] | undefined;
  readonly path: string;
  readonly prefix: string;
  readonly isWildcard: boolean;
  readonly constraints: readonly [string, unknown][];
  readonly handler: Handler;
  readonly store: unknown;
}

interface Match extends Pick<Route, "handler" | "store"> {
  readonly params: Values;
  readonly searchParams: Values;
}

/** Has the signature of find-my-way's export. */
export function createPlainRouter({ defaultRoute }: { readonly defaultRoute: RequestListener }): object {
  return new PlainRouter(defaultRoute);
}

export function mayGenerateCode(): boolean {
  try {
    new Function("");
    return true;
  } catch {
    return false;
  }
}

class PlainRouter {
  /** fastify reads this. */
  readonly constrainer = { asyncStrategiesInUse: new Set() };
  readonly defaultRoute: RequestListener;
  readonly #strategies = new Map<string, Strategy>();
  /** In the order in which they are tried. */
  readonly #routes: Route[] = [];

  constructor(defaultRoute: RequestListener) {
    this.defaultRoute = defaultRoute;
  }

  addConstraintStrategy(strategy: Strategy): void {
    this.#strategies.set(strategy.name, strategy);
  }

  hasConstraintStrategy(name: string): boolean {
    return this.#strategies.has(name);
  }

  /** Without `methods`, the route takes all. */
  on(methods: string | string[] | undefined, path: string, { constraints = {} }, handler: Handler, store: unknown): void {
    if (/:|\*./.test(path)) throw new Error(`the route ${path} has a parameter, which the plain router does not support`);
    const isWildcard = path.endsWith("*");
    const prefix = isWildcard ? path.slice(0, -1) : path;
    this.#routes.push({
      methods: methods === undefined ? undefined : [methods].flat(),
      path,
      prefix,
      isWildcard,
      constraints: Object.entries(constraints),
      handler,
      store,
    });
    // The most specific route wins.
    this.#routes.sort(
      (a, b) =>
        Number(a.isWildcard) - Number(b.isWildcard) || b.prefix.length - a.prefix.length || b.constraints.length - a.constraints.length,
    );
  }

  all(path: string, handler: Handler, store: unknown): void {
    this.on(undefined, path, {}, handler, store);
  }

  findRoute(method: string, path: string): Route | null {
    return this.#routes.find((route) => route.path === path && takes(route, method)) ?? null;
  }

  /** holdfast has rewritten the URL to a validly escaped path without a query. */
  find(method: string, url: string, derived: Values = {}): Match | null {
    const path = decodeURIComponent(url);
    const route = this.#routes.find(
      (one) =>
        (one.isWildcard ? path.startsWith(one.prefix) : path === one.prefix) &&
        takes(one, method) &&
        one.constraints.every(([name, value]) => derived[name] === value),
    );
    if (route === undefined) return null;
    const params = route.isWildcard ? { "*": path.slice(route.prefix.length) } : {};
    return { handler: route.handler, store: route.store, params, searchParams: {} };
  }

  lookup(req: IncomingMessage, res: ServerResponse): void {
    const derived = Object.fromEntries([...this.#strategies].map(([name, strategy]) => [name, strategy.deriveConstraint(req)]));
    const found = this.find(req.method ?? "", req.url ?? "", derived);
    if (found === null) this.defaultRoute(req, res);
    else found.handler(req, res, found.params, found.store, found.searchParams);
  }

  compile(): void {}

  prettyPrint(): string {
    return this.#routes.map(({ path }) => path).join("\n");
  }
}

function takes({ methods }: Route, method: string): boolean {
  return methods === undefined || methods.includes(method);
}
