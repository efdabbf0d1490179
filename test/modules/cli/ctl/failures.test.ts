/**
 * What the client tool says when something goes wrong on the way: the words of etcdctl 3.7.1 in the
 * same place.
 */
import type { ServerHttp2Stream } from "node:http2";
import { createServer } from "node:net";
import { describe, expect, it } from "vitest";
import { freePorts } from "../../../support/free-ports.ts";
import { answer, GrpcStub, type StubHandler } from "../../../support/grpc-stub.ts";
import { runCtl } from "./support.ts";

const frame = (length: number, ...body: number[]): Buffer => Buffer.from([0, 0, 0, 0, length, ...body]);

function headThenReset(code: number): StubHandler {
  return (stream) => {
    stream.respond({ ":status": 200, "content-type": "application/grpc" });
    // The head has to leave first.
    stream.write(frame(1), () => stream.close(code));
  };
}

function page(status: number): StubHandler {
  return (stream) => {
    stream.respond({ ":status": status, "content-type": "text/plain" });
    stream.end("no");
  };
}

const CASES: readonly [what: string, handler: StubHandler, words: string][] = [
  ["a refusal", (stream) => answer(stream, 13, "50%25 of %C3%A4, %zz"), "Internal desc = 50% of ä, %zz"],
  ["a code that nobody knows", (stream) => answer(stream, 99, "what"), "Code(99) desc = what"],
  [
    "no answer",
    (stream) => answer(stream, 0),
    "Internal desc = cardinality violation: received no response message from non-server-streaming RPC",
  ],
  ["half an answer", (stream) => answer(stream, 0, "", frame(9, 1)), "Internal desc = unexpected EOF"],
  [
    "a compressed answer",
    (stream) => answer(stream, 0, "", Buffer.of(1, 0, 0, 0, 0)),
    "Internal desc = grpc: compressed flag set with identity or empty encoding",
  ],
  [
    "an answer that is none",
    (stream) => answer(stream, 0, "", frame(1, 255)),
    "Internal desc = grpc: failed to unmarshal the received message: it is no etcdserverpb.PutResponse",
  ],
  ["a page", page(404), "Unimplemented desc = unexpected HTTP status code received from server: 404 (Not Found)"],
  ["a proxy without a server", page(503), "Unavailable desc = unexpected HTTP status code received from server: 503 (Service Unavailable)"],
  ["a reset", (stream) => stream.close(2), "Internal desc = stream terminated by RST_STREAM with error code: INTERNAL_ERROR"],
  [
    "a reset for haste",
    (stream) => stream.close(11),
    "ResourceExhausted desc = stream terminated by RST_STREAM with error code: ENHANCE_YOUR_CALM",
  ],
  ["a reset behind the head", headThenReset(2), "Internal desc = server closed the stream without sending trailers"],
  [
    "the end of the connection",
    (stream: ServerHttp2Stream) => stream.session?.destroy(),
    "Unavailable desc = error reading from server: EOF",
  ],
];

describe("holdfastctl", () => {
  it.each(CASES)("reports %s", async (_what, handler, words) => {
    await using server = await GrpcStub.start(handler);
    const { status, stderr } = await runCtl(["--endpoints", server.url, "put", "a", "b"]);
    expect([status, stderr.split("\n").at(-2)]).toEqual([1, `Error: rpc error: code = ${words}`]);
  });

  it("reports why no endpoint was reached before the timeout", async () => {
    const nobody = `127.0.0.1:${await freePorts(1)}`;
    const other = createServer((socket) =>
      socket
        .on("error", () => socket.destroy())
        .resume()
        .end("HTTP/1.1 400 Bad Request\r\n\r\n"),
    );
    await new Promise<void>((resolve) => other.listen(0, "127.0.0.1", resolve));
    const { port } = other.address() as { port: number };
    for (const [endpoint, why] of [
      [nobody, `transport: Error while dialing: dial tcp ${nobody}: connect: connection refused`],
      ["unix:///nowhere/x.sock", "transport: Error while dialing: dial unix /nowhere/x.sock: connect: no such file or directory"],
      [`https://127.0.0.1:${port}`, "transport: authentication handshake failed: tls: first record does not look like a TLS handshake"],
      [
        `127.0.0.1:${port}`,
        "error reading server preface: Protocol error; if the member requires TLS, pass --cluster-secret-file or a certificate",
      ],
    ] as const) {
      const { status, stderr } = await runCtl(["--endpoints", endpoint, "--command-timeout", "300ms", "get", "a"]);
      const [logged = "", error] = stderr.split("\n");
      expect([status, error]).toEqual([1, "Error: context deadline exceeded"]);
      expect((JSON.parse(logged) as { error: string }).error).toBe(
        `rpc error: code = DeadlineExceeded desc = latest balancer error: connection error: desc = "${why}"`,
      );
    }
    await new Promise((resolve) => other.close(resolve));
  });

  it("names the reason for which the cluster kept rejecting a membership change", async () => {
    await using server = await GrpcStub.start((stream) => answer(stream, 14, "etcdserver: unhealthy cluster"));
    const { status, stderr } = await runCtl(["--endpoints", server.url, "--command-timeout", "2s", "member", "remove", "1"]);
    expect([status, stderr.split("\n").at(-2)]).toEqual([1, "Error: context deadline exceeded after etcdserver: unhealthy cluster"]);
  });

  it("times out immediately with a zero timeout", async () => {
    await using server = await GrpcStub.start(() => undefined);
    const { stderr } = await runCtl(["--endpoints", server.url, "--command-timeout", "0s", "put", "a", "b"]);
    expect(stderr.split("\n").at(-2)).toBe("Error: context deadline exceeded");
  });
});
