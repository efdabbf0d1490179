/**
 * Builds the client for the `browser` export condition. It omits the protobuf codecs and TLS, which
 * only gRPC needs and which make up a third of the client.
 */
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** The last one gets its own file, so that a page without schedules does not include croner. */
const ENTRIES = ["client/index.js", "client/concurrency/index.js", "client/msgpack.js", "client/schedules/timetable.js"];

const JSON_ONLY =
  'const jsonOnly = () => { throw new Error("the client for browsers has no binary messages: use holdfast/client for Node"); };\n';
const NO_SECRET =
  'import { InvalidUseError } from "./errors.js";\nexport function withSecret() { throw new InvalidUseError("secret needs Node"); }\n';
const NO_NODE_FETCH = "export const nodeFetch = () => undefined;\n";

/** `built` is the compiler's output directory. */
export function buildBrowserClient(bundle, built) {
  const parts = `${built}-browser`;
  try {
    for (const folder of ["api", "base", "layouts", "client", "net/tls"])
      cpSync(join(built, folder), join(parts, folder), { recursive: true });
    for (const name of readdirSync(join(parts, "api/gen")).filter((file) => file.endsWith(".js"))) {
      const file = join(parts, "api/gen", name);
      const text = readFileSync(file, "utf8");
      const types = text.split("= messageType(").length - 1;
      let found = 0;
      const lean = text.replace(/(create\w+, )write\w+, read\w+(, print\w+\);)/g, (_, create, print) => {
        found += 1;
        return `${create}jsonOnly, jsonOnly${print}`;
      });
      if (found !== types) throw new Error(`${file}: ${types} message types, of which ${found} look as this expects`);
      writeFileSync(file, types === 0 ? text : JSON_ONLY + lean);
    }
    writeFileSync(join(parts, "client/with-secret.js"), NO_SECRET);
    writeFileSync(join(parts, "client/transports/node-fetch.js"), NO_NODE_FETCH);
    writeFileSync(
      join(parts, "package.json"),
      JSON.stringify({
        type: "module",
        sideEffects: false,
        browser: { "./base/bytes/platform.js": "./base/bytes/platform-browser.js" },
      }),
    );
    bundle({
      packages: "external",
      platform: "browser",
      target: "es2022",
      entryPoints: ENTRIES.map((entry) => join(parts, entry)),
      outbase: join(parts, "client"),
      outdir: join(built, "browser"),
      chunkNames: "[name]-[hash]",
      splitting: true,
      format: "esm",
    });
  } finally {
    rmSync(parts, { recursive: true, force: true });
  }
}
