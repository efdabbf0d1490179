import { EtcdError, GrpcCode } from "../../../base/errors.ts";

/** A file of etcd is not what etcd had written. */
export class EtcdFileDamagedError extends EtcdError {
  constructor(path: string, problem: string, options?: { cause?: unknown }) {
    super("etcd-file-damaged", GrpcCode.DataLoss, `${path} is damaged: ${problem}`, options);
    this.name = "EtcdFileDamagedError";
  }
}
