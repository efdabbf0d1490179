/** A NestJS module that writes one report a second, however many instances run. */
import { type DynamicModule, Inject, Injectable, Module, type OnModuleDestroy, type OnModuleInit } from "@nestjs/common";
import { type EtcdClient, op } from "holdfast";
import { schedule } from "holdfast/concurrency";

@Injectable()
export class ReportsService implements OnModuleInit, OnModuleDestroy {
  /** The scheduled times that this instance ran. */
  readonly runs: number[] = [];
  @Inject("etcd") private readonly client!: EtcdClient;
  private job?: ReturnType<typeof schedule>;

  onModuleInit(): void {
    this.job = schedule(this.client, "report", "* * * * * *", async ({ scheduledAt, finish }) => {
      this.runs.push(scheduledAt.getTime());
      await finish(op.put(`reports/${scheduledAt.toISOString()}`, "sent"));
    });
  }

  async onModuleDestroy(): Promise<void> {
    await this.job?.close();
  }
}

@Module({ providers: [ReportsService] })
class ReportsModule {}

export function reportsModule(client: EtcdClient): DynamicModule {
  return { module: ReportsModule, providers: [{ provide: "etcd", useValue: client }] };
}
