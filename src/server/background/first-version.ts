import { SERVER_VERSION } from "../../api/versions.ts";

/**
 * The initial cluster version: the lowest major.minor that any member reports. `responses` are the
 * responses to GET /version. As in etcd, members that do not respond are ignored.
 */
export async function firstVersion(responses: readonly Promise<string>[]): Promise<string> {
  const reported = (await Promise.allSettled(responses)).flatMap((response) =>
    response.status === "fulfilled" ? versionIn(response.value) : [],
  );
  const [lowest] = [...reported, ...minor(SERVER_VERSION)].sort((a, b) => a.order - b.order);
  return lowest?.version ?? SERVER_VERSION;
}

interface MinorVersion {
  readonly version: string;
  readonly order: number;
}

function versionIn(json: string): readonly MinorVersion[] {
  try {
    const { etcdserver = "" } = JSON.parse(json) as { etcdserver?: string };
    return minor(etcdserver);
  } catch {
    // A proxy may respond with an error page while its member is down.
    return [];
  }
}

function minor(version: string): readonly MinorVersion[] {
  const [, first, second] = /^(\d{1,4})\.(\d{1,4})\.\d/.exec(version) ?? [];
  return first === undefined ? [] : [{ version: `${first}.${second}.0`, order: Number(first) * 1e4 + Number(second) }];
}
