/**
 * Builds the container image. It holds the executable, its shared libraries and CA certificates,
 * and no shell. The tar file is both an OCI layout and valid input for `docker load`.
 */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { TIME } from "../lib/parts.mjs";
import { tarOf } from "./tar.mjs";

/** As images without a shell have it. */
const USER = 65_532;
export const CERTIFICATES = "/etc/ssl/certs/ca-certificates.crt";
const ARCHITECTURES = { x64: "amd64", arm64: "arm64" };
const LOADERS = { x64: "/lib64/ld-linux-x86-64.so.2", arm64: "/lib/ld-linux-aarch64.so.1" };
const CREATED = new Date(TIME * 1000).toISOString().replace(".000", "");

/** Libraries come from the machine that runs this, so `executable` has to be one for it. */
export async function makeImage({ executable, version, licenses, output }) {
  const files = {
    "usr/local/bin/holdfast": { bytes: readFileSync(executable), mode: 0o755 },
    ...Object.fromEntries(
      ["etcd", "etcdctl", "etcdutl", "holdfastctl", "holdfastutl"].map((name) => [`usr/local/bin/${name}`, { link: "holdfast" }]),
    ),
    ...Object.fromEntries(librariesOf(executable).map((path) => [path.slice(1), { bytes: readFileSync(path), mode: 0o755 }])),
    [CERTIFICATES.slice(1)]: { bytes: readFileSync(CERTIFICATES) },
    "usr/share/doc/holdfast/licenses.txt": { text: licenses },
    "etc/passwd": { text: `root:x:0:0:root:/:/none\nholdfast:x:${USER}:${USER}::/var/lib/etcd:/none\n` },
    "etc/group": { text: `root:x:0:\nholdfast:x:${USER}:\n` },
    "etc/nsswitch.conf": { text: "hosts: files dns\n" },
    // Where a runtime mounts what every process has.
    ...Object.fromEntries(["dev/", "proc/", "sys/"].map((path) => [path, { mode: 0o755 }])),
    "tmp/": { mode: 0o1777 },
    // A new volume takes its owner from here.
    "var/etcd/": { mode: 0o700, owner: USER },
    "var/lib/etcd/": { mode: 0o700, owner: USER },
  };
  const layer = await tarOf(files);
  writeFileSync(output, await tarOf(layoutOf({ layer, packed: gzipSync(layer, { level: 9 }), version })));
}

/** The image has no ld.so.cache, so its loader finds only libraries in the standard directories. */
export function librariesOf(executable) {
  const found = execFileSync(LOADERS[process.arch], ["--inhibit-cache", "--list", executable], { encoding: "utf8", env: {} });
  return [...found.matchAll(/(?:=> |^\s+)(\/\S+) \(/gm)].map(([, path]) => path).sort();
}

function layoutOf({ layer, packed, version }) {
  const architecture = ARCHITECTURES[process.arch];
  const blobs = {};
  const blob = (mediaType, bytes) => {
    const sum = sha256(bytes);
    blobs[`blobs/sha256/${sum}`] = { bytes };
    return { mediaType, digest: `sha256:${sum}`, size: bytes.length };
  };
  const json = (mediaType, value) => blob(mediaType, Buffer.from(JSON.stringify(value)));

  const layerPart = blob("application/vnd.oci.image.layer.v1.tar+gzip", packed);
  const config = json("application/vnd.oci.image.config.v1+json", {
    created: CREATED,
    architecture,
    os: "linux",
    config: {
      User: `${USER}:${USER}`,
      ExposedPorts: { "2379/tcp": {}, "2380/tcp": {} },
      Env: ["PATH=/usr/local/bin"],
      Cmd: ["/usr/local/bin/etcd"],
      WorkingDir: "/var/lib/etcd",
      Labels: { "org.opencontainers.image.title": "holdfast", "org.opencontainers.image.version": version },
    },
    rootfs: { type: "layers", diff_ids: [`sha256:${sha256(layer)}`] },
    history: [{ created: CREATED, created_by: "npm run release" }],
  });
  const manifest = json("application/vnd.oci.image.manifest.v1+json", {
    schemaVersion: 2,
    mediaType: "application/vnd.oci.image.manifest.v1+json",
    config,
    layers: [layerPart],
  });
  const pathOf = ({ digest }) => `blobs/${digest.replace(":", "/")}`;
  const tag = `holdfast:${version}`;
  const index = {
    schemaVersion: 2,
    mediaType: "application/vnd.oci.image.index.v1+json",
    manifests: [
      {
        ...manifest,
        platform: { architecture, os: "linux" },
        annotations: { "io.containerd.image.name": `docker.io/library/${tag}`, "org.opencontainers.image.ref.name": version },
      },
    ],
  };
  return {
    ...blobs,
    "oci-layout": { text: JSON.stringify({ imageLayoutVersion: "1.0.0" }) },
    "index.json": { text: JSON.stringify(index) },
    // For docker.
    "manifest.json": { text: JSON.stringify([{ Config: pathOf(config), RepoTags: [tag], Layers: [pathOf(layerPart)] }]) },
  };
}

function sha256(bytes) {
  return createHash("sha256").update(bytes).digest("hex");
}
