import { expect, it } from "vitest";
import { cacheDirectory } from "./compile-cache.ts";

it.each([
  [{ CACHE_DIRECTORY: "/service:/other", XDG_CACHE_HOME: "/xdg", HOME: "/user" }, "/service/compile-cache"],
  [{ XDG_CACHE_HOME: "/xdg", HOME: "/user" }, "/xdg/holdfast/compile-cache"],
  [{ XDG_CACHE_HOME: "relative", HOME: "/user" }, "/user/.cache/holdfast/compile-cache"],
  [{ HOME: "", TMPDIR: "/shared" }, undefined],
])("with %j the compile cache is in %s", (environment, directory) => {
  expect(cacheDirectory(environment)).toBe(directory);
});
