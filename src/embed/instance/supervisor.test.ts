import { describe, expect, test } from "vitest";
import { ManualClock, settle } from "../../../test/support/manual-clock.ts";
import { EtcdError } from "../../base/errors.ts";
import { silentLogger } from "../../base/logger.ts";
import { type Instance, Supervisor } from "./supervisor.ts";

class StubInstance implements Instance<Error> {
  readonly ready: Promise<void>;
  readonly failed: Promise<Error>;
  becomeReady: () => void = () => undefined;
  fail: (error: Error) => void = () => undefined;
  closed: { transfer?: boolean }[] = [];

  constructor() {
    this.ready = new Promise((resolve) => {
      this.becomeReady = resolve;
    });
    this.failed = new Promise((resolve) => {
      this.fail = resolve;
    });
  }

  close(options: { transfer?: boolean } = {}): Promise<void> {
    this.closed.push(options);
    return Promise.resolve();
  }
}

const SPACE = new EtcdError("space", 14, "no space");
const BROKEN = new EtcdError("broken", 14, "broken");

function stage(startInstance?: () => Promise<StubInstance>) {
  const clock = new ManualClock();
  const instances: StubInstance[] = [];
  const outages: EtcdError[] = [];
  const [ready, failed] = [Promise.withResolvers<void>(), Promise.withResolvers<Error>()];
  const supervisor = new Supervisor<StubInstance, Error>({
    clock,
    logger: silentLogger,
    startInstance:
      startInstance ??
      (() => {
        instances.push(new StubInstance());
        return Promise.resolve(instances.at(-1) as StubInstance);
      }),
    onStarted: () => undefined,
    onReady: ready.resolve,
    onFailed: failed.resolve,
    onOutage: (outage) => outages.push(outage),
    outageOf: (failure) => (failure === SPACE ? SPACE : undefined),
    mayRetry: (error) => error === SPACE,
    toFailure: (error) => error as Error,
  });
  return { clock, instances, outages, supervisor, ready: ready.promise, failed: failed.promise };
}

describe("the supervisor", () => {
  test("restarts the server after a recoverable failure, with a backoff of up to ten seconds", async () => {
    const { clock, instances, outages, supervisor, ready } = stage();
    await supervisor.start();
    const waits: number[] = [];
    for (let i = 0; i < 6; i++) {
      instances[i]?.fail(SPACE);
      await settle();
      expect(supervisor.outage).toBe(SPACE);
      expect(instances[i]?.closed).toEqual([{ transfer: false }]);
      waits.push(await clock.fire());
      expect(supervisor.instance).toBe(instances[i + 1]);
      expect(supervisor.outage).toBeUndefined();
    }
    expect(waits).toEqual([1000, 2000, 4000, 8000, 10_000, 10_000]);
    expect(outages).toHaveLength(6);
    instances[6]?.becomeReady();
    await ready;
    // A minute of service, and the next pause is short again.
    clock.nowMs += 60_000;
    instances[6]?.fail(SPACE);
    await settle();
    expect(await clock.fire()).toBe(1000);
  });

  test("stops for good after a fatal failure", async () => {
    const { clock, instances, supervisor, failed } = stage();
    await supervisor.start();
    instances[0]?.fail(BROKEN);
    expect(await failed).toBe(BROKEN);
    expect(clock.pending).toBe(0);
    expect(instances).toHaveLength(1);
    // It is still there to be closed.
    expect(instances[0]?.closed).toEqual([]);
    await supervisor.close();
    expect(instances[0]?.closed).toHaveLength(1);
  });

  test("retries a restart that fails for the same reason, and gives up on another error", async () => {
    const errors: unknown[] = [undefined, SPACE, SPACE, BROKEN];
    const first = new StubInstance();
    const { clock, supervisor, failed } = stage(() => {
      const error = errors.shift();
      return error === undefined ? Promise.resolve(first) : Promise.reject(error);
    });
    await supervisor.start();
    first.fail(SPACE);
    await settle();
    for (let i = 0; i < 3; i++) {
      expect(supervisor.outage).toBe(SPACE);
      await clock.fire();
    }
    expect(await failed).toBe(BROKEN);
    expect(errors).toEqual([]);
  });

  test("reports a failure of the first start to the caller", async () => {
    const { supervisor } = stage(() => Promise.reject(SPACE));
    await expect(supervisor.start()).rejects.toBe(SPACE);
    await supervisor.close();
  });

  test("closes immediately during the backoff, and starts no further instance", async () => {
    const { clock, instances, supervisor } = stage();
    await supervisor.start();
    instances[0]?.fail(SPACE);
    await settle();
    await supervisor.close();
    expect(clock.pending).toBe(0);
    expect(instances).toHaveLength(1);
  });

  test("closes an instance that was still starting when close was called", async () => {
    const begun: ((instance: StubInstance) => void)[] = [];
    const { clock, supervisor } = stage(() => new Promise((resolve) => begun.push(resolve)));
    const [first, second] = [new StubInstance(), new StubInstance()];
    const started = supervisor.start();
    begun[0]?.(first);
    await started;
    first.fail(SPACE);
    await settle();
    await clock.fire();
    const closed = supervisor.close();
    await settle();
    begun[1]?.(second);
    await closed;
    expect(second.closed).toHaveLength(1);
  });

  test("close waits for the restart after an instance that had already failed when it was returned", async () => {
    const begun: ((instance: StubInstance) => void)[] = [];
    const { clock, supervisor } = stage(() => new Promise((resolve) => begun.push(resolve)));
    const instances = [new StubInstance(), new StubInstance()];
    void supervisor.start();
    for (const [at, instance] of instances.entries()) {
      instance.fail(SPACE);
      begun[at]?.(instance);
      await settle();
      await clock.fire();
    }
    const closed = supervisor.close();
    await settle();
    const last = new StubInstance();
    begun[2]?.(last);
    await closed;
    expect(last.closed).toHaveLength(1);
  });

  test("does not restart after an instance fails to close", async () => {
    const instance = new StubInstance();
    instance.close = () => Promise.reject(BROKEN);
    const { clock, supervisor, failed } = stage(() => Promise.resolve(instance));
    await supervisor.start();
    instance.fail(SPACE);
    expect(await failed).toBe(BROKEN);
    expect(clock.pending).toBe(0);
  });
});
