import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { build } from "esbuild";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { useTestEtcd } from "../../../src/testing/index.ts";
import { prepareBuild, ROOT } from "../../support/built.ts";
import { CHROMIUM, openPage } from "../../support/chromium.ts";

describe("a page in Chromium", () => {
  beforeAll(prepareBuild, 120_000);
  const etcd = useTestEtcd({ before: beforeAll, after: afterAll }, { listen: true, config: { cors: "*" } });

  it("uses a cluster of another origin", async ({ skip }) => {
    skip(CHROMIUM === undefined, "no chromium is on the PATH, and CHROMIUM names none");
    const page = readFileSync(join(import.meta.dirname, "browser-page.ts"), "utf8");
    const { outputFiles } = await build({
      // As a page gets it, out of the package.
      stdin: { contents: page.replace("../../../src/client/index.ts", "holdfast/client"), resolveDir: ROOT, loader: "ts" },
      bundle: true,
      format: "iife",
      platform: "browser",
      write: false,
      logLevel: "error",
    });
    const script = outputFiles[0]?.text ?? "";
    let told: (result: string) => void = () => undefined;
    const result = new Promise<string>((resolve) => {
      told = resolve;
    });
    const site = createServer((request, response) => {
      if (request.url === "/page.js") return void response.end(script);
      if (request.url !== "/result") {
        response.setHeader("content-type", "text/html");
        return void response.end('<!doctype html><meta charset="utf-8"><script src="/page.js"></script>');
      }
      let body = "";
      request.setEncoding("utf8").on("data", (part) => {
        body += part;
      });
      request.on("end", () => {
        response.end();
        told(body);
      });
    });
    await new Promise<void>((resolve) => site.listen(0, "127.0.0.1", resolve));
    const origin = `http://127.0.0.1:${(site.address() as AddressInfo).port}`;
    const opened = openPage(`${origin}/?endpoint=${encodeURIComponent(etcd().endpoints[0] as string)}`);
    try {
      expect(JSON.parse(await result)).toEqual({ origin, event: "page/a", viewed: "ü €", left: 0 });
    } finally {
      await opened.close();
      site.closeAllConnections();
      site.close();
    }
  });
});
