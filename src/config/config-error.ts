import { EtcdError, GrpcCode } from "../base/errors.ts";
import type { SettingName } from "./settings.ts";

export interface ConfigProblem {
  /** The flag's name, for example "listen-client-urls". */
  readonly setting: string;
  /** One line; etcd's text where etcd has one. */
  readonly message: string;
  /**
   * The stage at which etcd finds this problem, which determines the log line. Default: "verify".
   */
  readonly stage?: "verify" | "start";
}

/** Lists every problem of a configuration. `message` joins the problems' messages with "; ". */
export class ConfigError extends EtcdError {
  readonly problems: readonly ConfigProblem[];

  constructor(problems: readonly ConfigProblem[]) {
    super("invalid-config", GrpcCode.InvalidArgument, problems.map((problem) => problem.message).join("; "));
    this.name = "ConfigError";
    this.problems = Object.freeze([...problems]);
  }

  static override is(value: unknown): value is ConfigError {
    return EtcdError.is(value) && value.reason === "invalid-config";
  }
}

/** Notes a problem. */
export type Report = (setting: SettingName, message: string, stage?: "start") => void;
