/** What people watch in the console, as the member's watch service sees it. */
import { expect, test } from "vitest";
import * as api from "../../src/api/index.ts";
import { keyStringOf } from "../../src/base/bytes.ts";
import type { WatchSession } from "../../src/server/services/services.contract.ts";
import { type FeedListener, Feeds } from "../../src/serving/http/console-feeds.ts";
import { StepClock, settle } from "../support/step-clock.ts";

class Session implements WatchSession {
  closed = false;
  readonly sent: api.WatchRequest[] = [];
  #tell: (responses: readonly api.WatchResponse[] | undefined) => void = () => undefined;

  send(request: api.WatchRequest): void {
    this.sent.push(request);
  }

  next(): Promise<readonly api.WatchResponse[] | undefined> {
    return new Promise((resolve) => {
      this.#tell = resolve;
    });
  }

  close(): void {
    this.closed = true;
    this.#tell(undefined);
  }

  async tell(response: Parameters<typeof api.WatchResponse.create>[0]): Promise<void> {
    this.#tell([api.WatchResponse.create(response)]);
    await settle();
  }
}

function watching() {
  const sessions: Session[] = [];
  let authEnabled = false;
  const watch = {
    watch: () => {
      const session = new Session();
      sessions.push(session);
      return session;
    },
  };
  const clock = new StepClock();
  const feeds = new Feeds({ watch, clock, authEnabled: () => authEnabled });
  const heard: string[] = [];
  const listener = (name: string): FeedListener => ({
    hear: ({ created, canceled, events, header }) => {
      heard.push(
        `${name} ${created ? `from ${header?.revision}` : canceled ? "canceled" : events.map(({ kv }) => kv?.modRevision).join()}`,
      );
    },
    ended: (error) => heard.push(`${name} ended ${String(error)}`),
  });
  return {
    sessions,
    clock,
    take: () => heard.splice(0),
    enableAuth: () => {
      authEnabled = true;
    },
    join: (name: string, startRevision?: number) =>
      feeds.join({ prefix: keyStringOf(Buffer.from("a/")), startRevision, context: {} }, listener(name)),
  };
}

const at = (modRevision: number) => ({ events: [api.Event.create({ kv: api.KeyValue.create({ modRevision }) })] });

test("people who watch the same from now on share one watch, each from where they came", async () => {
  const { sessions, clock, take, join } = watching();
  const leave = join("anna");
  await sessions[0]?.tell({ created: true, header: api.ResponseHeader.create({ revision: 5 }) });
  await sessions[0]?.tell(at(6));
  // Behind few events the next ones gather.
  await clock.fire();
  const leaveToo = join("ben");
  await sessions[0]?.tell(at(7));
  expect(take()).toEqual(["anna from 5", "anna 6", "ben from 6", "anna 7", "ben 7"]);
  join("carl", 3);
  expect(sessions).toHaveLength(2);
  expect(sessions[1]?.sent[0]?.createRequest?.startRevision).toBe(3);
  leave();
  await clock.fire();
  await sessions[0]?.tell(at(8));
  expect([take(), sessions[0]?.closed]).toEqual([["ben 8"], false]);
  leaveToo();
  expect(sessions[0]?.closed).toBe(true);
  join("dora");
  expect(sessions).toHaveLength(3);
});

test("where people have rights, each has a watch of their own", () => {
  const { sessions, enableAuth, join } = watching();
  join("anna");
  enableAuth();
  join("ben");
  join("carl");
  expect(sessions).toHaveLength(3);
});

test("a watch that ends is told to all, and nobody joins it any more", async () => {
  const { sessions, take, join } = watching();
  join("anna");
  join("ben");
  await sessions[0]?.tell({ canceled: true });
  expect(take()).toEqual(["anna canceled", "ben canceled"]);
  join("carl");
  expect(sessions).toHaveLength(2);
  sessions[1]?.close();
  await settle();
  expect(take()).toEqual(["carl ended undefined"]);
});
