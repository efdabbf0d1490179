import { SERVER_VERSION } from "../api/versions.ts";
import { buildCommit, HOLDFAST_VERSION } from "../base/system/build-info.ts";

/** Four lines like etcd's, of which programs read the first. */
export function versionText(): string {
  return [
    `etcd Version: ${SERVER_VERSION}`,
    `Git SHA: ${buildCommit() ?? "Not provided"} (holdfast ${HOLDFAST_VERSION})`,
    `Node Version: ${process.version}`,
    `Node OS/Arch: ${process.platform}/${process.arch}`,
    "",
  ].join("\n");
}
