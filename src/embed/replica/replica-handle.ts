/** The handle that `joinCluster` returns: a `MemberHandle` with the methods of a replica. */
import type { Socket } from "node:net";
import { MemberHandle } from "../handle/member-handle.ts";
import { dialWorkerPort } from "../listeners/worker-port.ts";
import type { SharedWorkerTransport } from "../transports/shared-worker.ts";
import type { Replica } from "./replica.contract.ts";

export class ReplicaHandle extends MemberHandle<SharedWorkerTransport> implements Replica {
  get isHost(): boolean {
    return this.transport.isHost;
  }

  get waitingFor(): string | undefined {
    return this.transport.waitingFor;
  }

  async leave(): Promise<boolean> {
    this.transport.leaveOnClose();
    await this.close();
    return this.transport.hasLeft;
  }

  dial(): Socket | undefined {
    const { workerAccess } = this;
    return workerAccess && dialWorkerPort(workerAccess, "http/1.1");
  }
}
