/** A scheduler on an event loop that the test runs, in which work takes simulated time. */
import { LightAbort } from "../../src/base/async/light-abort.ts";
import { SLICE_MS } from "../../src/base/async/slicer.ts";
import { Flow } from "../../src/base/scheduler/flow.ts";
import { Gate } from "../../src/base/scheduler/gate.ts";
import { Scheduler } from "../../src/base/scheduler/scheduler.ts";
import { ManualClock, settle } from "./manual-clock.ts";

/** The time of an iteration without work. */
const IDLE_MS = 0.25;

export class ManualLoop {
  readonly clock = new ManualClock();
  readonly #deferred: (() => void)[] = [];
  readonly scheduler = new Scheduler(this.clock, (fn) => this.#deferred.push(fn));

  flow(address: string, user?: string): Flow {
    return new Flow(address, user);
  }

  orderedGate(capacity: number): Gate {
    return new Gate(this.scheduler, "write", { capacity, keepsOrder: true });
  }

  /** Runs one iteration, and returns the time of its work. */
  async iterate(): Promise<number> {
    this.clock.advance(IDLE_MS);
    await settle();
    const startMs = this.clock.nowMs;
    for (const fn of this.#deferred.splice(0)) {
      fn();
      await settle();
    }
    return this.clock.nowMs - startMs;
  }

  async run(ms: number): Promise<void> {
    for (const endMs = this.clock.nowMs + ms; this.clock.nowMs < endMs;) await this.iterate();
  }

  /** Starts endless work, which counts its time. */
  spin(flow: Flow | "background", sliceMs: number): { ms: number } {
    const used = { ms: 0 };
    void (async () => {
      for (; ; used.ms += sliceMs) {
        await (flow === "background" ? this.scheduler.nextBackgroundSlice() : this.scheduler.nextSlice({ flow }));
        this.clock.nowMs += sliceMs;
      }
    })();
    return used;
  }

  /** Starts a response in pieces of 1 ms. Its client takes each within `clientMs`. */
  stream(flow: Flow, pieces: number, clientMs: number): { state: string } {
    const call = { flow, state: "waiting" };
    const piece = async (): Promise<void> => {
      call.state = "running";
      this.clock.nowMs += 1;
    };
    void (async () => {
      await this.scheduler.scan(call, 20_000, piece);
      for (let n = 1; n < pieces; n++) {
        if (clientMs > 0) await new Promise<void>((resolve) => this.clock.timer(clientMs, resolve));
        await this.scheduler.resume(call, 20_000, piece);
      }
      call.state = "done";
    })();
    return call;
  }

  /** Starts a call that reads and then encodes, and never ends, as if its client did not read. */
  list(flow: Flow, { keys = 20_000, readMs = 8, encodeMs = 16, timeoutMs = 0 } = {}): { state: string } {
    const call = { flow, lightSignal: new LightAbort(), state: "waiting" };
    if (timeoutMs > 0) this.clock.timer(timeoutMs, () => call.lightSignal.abort(new Error("expired")));
    const work = async (ms: number): Promise<void> => {
      call.state = "running";
      for (let left = ms; left > 0; left -= SLICE_MS) {
        this.clock.nowMs += Math.min(left, SLICE_MS);
        await this.scheduler.pause(call);
      }
    };
    void this.scheduler
      .scan(call, keys, () => work(readMs))
      .then(() => work(encodeMs))
      .then(
        () => "done",
        () => `expired while ${call.state}`,
      )
      .then((state) => Object.assign(call, { state }));
    return call;
  }
}
