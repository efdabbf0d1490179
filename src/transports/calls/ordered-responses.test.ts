import { expect, test } from "vitest";
import { OrderedResponses } from "./ordered-responses.ts";

interface Call {
  readonly number: number;
  resolve(answer: number): void;
  reject(error: Error): void;
}

function calls(count: number, spare = { free: 0 }): { begun: Call[]; sent: (number | string)[]; answers: OrderedResponses<number> } {
  const begun: Call[] = [];
  const sent: (number | string)[] = [];
  const answers = new OrderedResponses<number>(
    async (answer) => {
      sent.push(answer);
      return true;
    },
    (error) => sent.push(error === undefined ? "all" : String(error)),
    spare,
  );
  for (let number = 0; number < count; number++) {
    answers.add(() => new Promise((resolve, reject) => begun.push({ number, resolve, reject })));
  }
  return { begun, sent, answers };
}

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test("requests run with bounded concurrency, and responses keep their order", async () => {
  const { begun, sent, answers } = calls(40);
  expect(begun).toHaveLength(16);
  expect(answers.size).toBe(40);
  for (const call of [...begun].reverse().slice(0, 15)) call.resolve(call.number);
  await turn();
  expect(sent).toEqual([]);
  begun[0]?.resolve(0);
  await turn();
  expect(sent).toEqual(Array.from({ length: 16 }, (_, i) => i));
  expect(begun).toHaveLength(32);
  // The next one is waited for already, and another one is faster.
  begun[17]?.resolve(17);
  await turn();
  expect(sent).toHaveLength(16);
  for (let i = 16; i < 40; i++) {
    begun[i]?.resolve(i);
    await turn();
  }
  expect(sent).toEqual([...Array.from({ length: 40 }, (_, i) => i), "all"]);
  expect(answers.size).toBe(0);
});

test("the first error in request order ends the stream, and later errors are not unhandled rejections", async () => {
  const { begun, sent } = calls(4);
  begun[3]?.reject(new Error("third"));
  begun[1]?.reject(new Error("first"));
  begun[0]?.resolve(0);
  begun[2]?.resolve(2);
  await turn();
  expect(sent).toEqual([0, "Error: first"]);
});

test("streams share the spare slots, and return them when they finish or end", async () => {
  const spare = { free: 30 };
  const [first, second] = [calls(40, spare), calls(40, spare)];
  expect([first.begun.length, second.begun.length, spare.free]).toEqual([40, 22, 0]);
  second.answers.clear();
  for (const call of [...first.begun, ...second.begun]) call.resolve(call.number);
  await turn();
  expect(spare.free).toBe(30);
});

test("queued requests do not start after the call has ended", async () => {
  const { begun, answers } = calls(20);
  answers.clear();
  for (const call of begun) call.resolve(call.number);
  await turn();
  expect(begun).toHaveLength(16);
});
