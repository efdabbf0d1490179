/** Certificates that a release derived from a cluster secret stay valid, in both directions. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { get } from "node:https";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { runCli } from "../../src/cli/run.ts";
import { grpc } from "../../src/client/grpc/index.ts";
import { createClient } from "../../src/client/index.ts";
import { startEtcd } from "../../src/index.ts";
import { memberConfig } from "./member-config.ts";
import { Members } from "./members.ts";
import { releasesFrom } from "./releases.ts";
import { sampleOf } from "./samples.ts";
import { runServerCommand } from "./surface/server-command.ts";

function certificatesIn(directory: string): { ca: string; cert: string; key: string } {
  const read = (name: string): string => readFileSync(join(directory, name), "utf8");
  return { ca: read("ca.crt"), cert: read("tls.crt"), key: read("tls.key") };
}

describe.each(releasesFrom("e1b1365a"))("a cluster secret of %s", (release) => {
  it("is taken from its variable", async () => {
    const clusterSecret = "0123456789abcdef".repeat(4);
    const { config } = await runServerCommand(runCli, { environment: { ETCD_CLUSTER_SECRET: clusterSecret } });
    expect(config).toMatchObject({ clusterSecret });
  });

  it("admits the release's client and peer certificates, and their CAs accept the member", async () => {
    const { sample, holds } = sampleOf("secret", release);
    const members = new Members();
    onTestFinished(() => members.close());
    const place = members.unpack("secret", sample);
    await using server = await startEtcd({
      ...memberConfig("secured", join(place, "data")),
      listenPeerUrls: ["http://127.0.0.1:0"],
      clusterSecretFile: join(place, "secret"),
    });
    await server.ready;

    await using root = createClient({ endpoints: server.clientUrls, transport: grpc(), tls: certificatesIn(join(place, "root")) });
    expect(await root.auth.status()).toMatchObject({ enabled: true });
    expect(await root.get(holds.key)).toMatchObject(holds);

    const url = `https://${new URL(server.peerUrls[0] as string).host}/members`;
    const [response] = await once(
      get(url, { ...certificatesIn(join(place, "peer")), servername: "member.holdfast.invalid", agent: false }),
      "response",
    );
    expect(response.resume().statusCode).toBe(200);
  });
});
