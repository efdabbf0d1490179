/** The settings of the continuous backup (docs/operations/continuous-backup.md). */

import { fileURLToPath } from "node:url";
import { NO_BACKUP } from "../base/no-backup.ts";
import { absolutePath } from "../base/system/paths.ts";
import { withoutCredentials } from "../base/text/redaction.ts";
import { ValueError } from "./go-values.ts";
import type { SettingSpec } from "./settings-table.ts";

const HOUR_MS = 3_600_000;
/** `doctor` and the alert rules report a lag of twice this. */
const INTERVAL_MS_MAX = 30_000;

export const BACKUP_SETTINGS = {
  "backup-url": {
    kind: "text",
    default: "",
    section: "Holdfast's own",
    help: 'Back up continuously to file:///directory or s3://bucket/prefix. Set the same URL on all members. "none" removes the backup.',
  },
  "backup-identity-file": {
    kind: "text",
    default: "",
    section: "Holdfast's own",
    help: "File with the age secret key with which replicas restore an encrypted backup.",
  },
  "backup-upload-interval": {
    kind: "duration",
    default: 500,
    section: "Holdfast's own",
    help: "Interval between uploads of changes, at most 30s. A longer one costs less, and loses more in a disaster.",
  },
  "backup-retention": {
    kind: "duration",
    default: 72 * HOUR_MS,
    section: "Holdfast's own",
    help: "How far back the continuous backup can be restored. Older data is deleted (0: keep everything).",
  },
  "backup-snapshot-interval": {
    kind: "duration",
    default: 6 * HOUR_MS,
    section: "Holdfast's own",
    help: "Interval between the full snapshots of the continuous backup. Many writes cause earlier ones.",
  },
  "backup-recipient": {
    kind: "list",
    default: [],
    section: "Holdfast's own",
    help: "Encrypt the continuous backup to these age public keys (age1...). Each of their secret keys can restore it.",
  },
  "backup-flush-timeout": {
    kind: "duration",
    default: 25_000,
    section: "Holdfast's own",
    help: "How long the last replica to stop keeps trying to upload.",
  },
} as const satisfies Record<string, SettingSpec>;

export type BucketAddress =
  | { readonly kind: "file"; readonly url: string; readonly directory: string }
  | {
      readonly kind: "s3";
      readonly url: string;
      readonly bucket: string;
      /** Empty, or with a final slash. */
      readonly prefix: string;
      readonly endpoint: string | undefined;
      readonly region: string | undefined;
      readonly pathStyle: boolean | undefined;
    };

export interface BackupConfig {
  readonly address: BucketAddress;
  readonly identityFile?: string | undefined;
  /** Between the starts of two uploads. This plus one upload is the most that can be lost. */
  readonly intervalMs: number;
  readonly flushTimeoutMs: number;
  /** 0: nothing is deleted. */
  readonly retentionMs: number;
  readonly snapshotIntervalMs: number;
  readonly recipients: readonly string[];
}

interface BackupValues {
  readonly "backup-url": string;
  readonly "backup-identity-file": string;
  readonly "backup-upload-interval": number;
  readonly "backup-flush-timeout": number;
  readonly "backup-retention": number;
  readonly "backup-snapshot-interval": number;
  readonly "backup-recipient": readonly string[];
}

/** Undefined without `--backup-url`, or after a problem. */
export function resolveBackup(
  values: BackupValues,
  problem: (setting: keyof BackupValues, message: string) => void,
): BackupConfig | undefined {
  const { "backup-retention": retentionMs, "backup-snapshot-interval": snapshotIntervalMs, "backup-recipient": recipients } = values;
  const intervalMs = values["backup-upload-interval"];
  if (intervalMs < 10 || intervalMs > INTERVAL_MS_MAX)
    problem("backup-upload-interval", "--backup-upload-interval must be from 10ms to 30s");
  if (values["backup-flush-timeout"] < 0) problem("backup-flush-timeout", "--backup-flush-timeout must not be negative");
  if (retentionMs < 0) problem("backup-retention", "--backup-retention must not be negative");
  if (snapshotIntervalMs <= 0) problem("backup-snapshot-interval", "--backup-snapshot-interval must be greater than 0");
  // The value is not repeated, because it may be the secret key.
  if (recipients.some((recipient) => !/^age1[a-z0-9]+$/.test(recipient))) {
    problem("backup-recipient", "--backup-recipient takes public keys that start with age1: create one with `holdfastutl backup keygen`");
  }
  if (values["backup-url"] === "" || values["backup-url"] === NO_BACKUP) return undefined;
  try {
    const identityFile = values["backup-identity-file"] || undefined;
    return {
      address: parseBucketUrl(values["backup-url"]),
      identityFile,
      intervalMs,
      flushTimeoutMs: values["backup-flush-timeout"],
      retentionMs,
      snapshotIntervalMs,
      recipients,
    };
  } catch (error) {
    if (!(error instanceof ValueError)) throw error;
    problem("backup-url", `--backup-url: ${error.message}`);
    return undefined;
  }
}

/** The address without its endpoint, which may differ between members. */
export function placeOf(address: BucketAddress): string {
  return address.kind === "file" ? address.directory : `s3://${address.bucket}/${address.prefix}`;
}

/** Defined if a backup in `directory` would be lost together with the data directory. */
export function backupInsideProblem(directory: string, dataDirectory: string): string | undefined {
  if (!`${absolutePath(directory)}/`.startsWith(absolutePath(dataDirectory).replace(/\/?$/, "/"))) return undefined;
  return `--backup-url is inside the data directory ${dataDirectory}, and would be lost with it; put it on another disk`;
}

const S3_PARAMETERS = ["endpoint", "region", "force-path-style"];
const NO_CREDENTIALS = "the URL must not contain credentials, because it is logged: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";

const URL_WITH_PASSWORD = /^\W*(?!file:)\w+:\/\/[^?]*:[^?]*@/i;

/** @throws ValueError */
export function parseBucketUrl(text: string): BucketAddress {
  if (URL_WITH_PASSWORD.test(text)) throw new ValueError(NO_CREDENTIALS);
  const url = URL.canParse(text) ? new URL(text) : undefined;
  try {
    if (url?.protocol === "s3:" && /^[\w.-]+$/.test(url.host) && url.username === "" && url.hash === "") return s3Address(text, url);
    if (url !== undefined && /^file:\/\/\/[^?#]+$/.test(text)) return { kind: "file", url: text, directory: fileURLToPath(url) };
  } catch (error) {
    // A malformed percent sign is reported below.
    if (error instanceof ValueError) throw error;
  }
  throw new ValueError(`${JSON.stringify(withoutCredentials(text))} is neither file:///absolute/directory nor s3://bucket/prefix`);
}

function s3Address(text: string, { host, pathname, searchParams }: URL): BucketAddress {
  // Such a parameter would become part of the prefix or of another value, and have no effect.
  const misplaced = new RegExp(`[&;?/](${S3_PARAMETERS.join("|")})=`).exec([pathname, ...searchParams.values()].join(" "))?.[1];
  if (misplaced !== undefined)
    throw new ValueError(`"${misplaced}" is not a parameter here: write ? before the first one, and & before the others`);
  const unknown = [...searchParams.keys()].find((name) => !S3_PARAMETERS.includes(name));
  if (unknown !== undefined) throw new ValueError(`unknown parameter "${unknown}": an s3 URL takes ${S3_PARAMETERS.join(", ")}`);
  const [endpoint, region, pathStyle] = S3_PARAMETERS.map((name) => searchParams.get(name) ?? undefined);
  if (endpoint?.includes("@") === true) throw new ValueError(NO_CREDENTIALS);
  if (endpoint !== undefined && !(/^https?:\/\//.test(endpoint) && URL.canParse(endpoint))) {
    throw new ValueError(`the endpoint "${endpoint}" must be a URL that starts with https:// or http://`);
  }
  if (pathStyle !== undefined && pathStyle !== "true" && pathStyle !== "false") {
    throw new ValueError(`force-path-style must be true or false, not "${pathStyle}"`);
  }
  const folders = decodeURIComponent(pathname).split("/");
  const prefix = folders.map((folder) => (folder === "" ? "" : `${folder}/`)).join("");
  return {
    kind: "s3",
    url: text,
    bucket: host,
    prefix,
    endpoint,
    region,
    pathStyle: pathStyle === undefined ? undefined : pathStyle === "true",
  };
}
