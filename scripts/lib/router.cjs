/**
 * Takes the place of fastify's router, find-my-way, in the bundle. That router compiles its routes
 * with `new Function`, which `node --disallow-code-generation-from-strings` forbids. Only then is
 * the plain router below used. It has the methods that fastify calls, and the kinds of route that
 * holdfast has: exact paths, paths that end in `*`, and synchronous constraints.
 */
const findMyWay = require("../../node_modules/find-my-way/index.js");

module.exports = (options) => (mayGenerateCode() ? findMyWay(options) : new PlainRouter(options));

function mayGenerateCode() {
  try {
    new Function("");
    return true;
  } catch {
    return false;
  }
}

class PlainRouter {
  /** fastify reads this. */
  constrainer = { asyncStrategiesInUse: new Set() };
  #strategies = new Map();
  /** In the order in which they are tried. */
  #routes = [];

  constructor({ defaultRoute }) {
    this.defaultRoute = defaultRoute;
  }

  addConstraintStrategy(strategy) {
    this.#strategies.set(strategy.name, strategy);
  }

  hasConstraintStrategy(name) {
    return this.#strategies.has(name);
  }

  /** Without `methods`, the route takes all. */
  on(methods, path, { constraints = {} }, handler, store) {
    if (/:|\*./.test(path)) throw new Error(`the route ${path} has a parameter, which the plain router does not support`);
    const isWildcard = path.endsWith("*");
    const prefix = isWildcard ? path.slice(0, -1) : path;
    this.#routes.push({
      methods: methods && [methods].flat(),
      path,
      prefix,
      isWildcard,
      constraints: Object.entries(constraints),
      handler,
      store,
    });
    // The most specific route wins.
    this.#routes.sort(
      (a, b) => a.isWildcard - b.isWildcard || b.prefix.length - a.prefix.length || b.constraints.length - a.constraints.length,
    );
  }

  all(path, handler, store) {
    this.on(undefined, path, {}, handler, store);
  }

  findRoute(method, path) {
    return this.#routes.find((route) => route.path === path && takes(route, method)) ?? null;
  }

  /** holdfast has rewritten the URL to a validly escaped path without a query. */
  find(method, url, derived = {}) {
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

  lookup(req, res) {
    const derived = Object.fromEntries([...this.#strategies].map(([name, strategy]) => [name, strategy.deriveConstraint(req)]));
    const found = this.find(req.method, req.url, derived);
    return found === null ? this.defaultRoute(req, res) : found.handler(req, res, found.params, found.store, found.searchParams);
  }

  compile() {}

  prettyPrint() {
    return this.#routes.map(({ path }) => path).join("\n");
  }
}

function takes({ methods }, method) {
  return methods === undefined || methods.includes(method);
}
