// An age plugin that stands in for a hardware key: it needs the PIN 1234, and uses the key in KEY.
import { appendFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { Decrypter } from "age-encryption";

const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

async function read() {
  const { value, done } = await lines.next();
  if (done) process.exit(1);
  let [text, line] = ["", ""];
  do {
    line = (await lines.next()).value;
    text += line;
  } while (line.length === 64);
  return { args: value.split(" ").slice(1), body: Buffer.from(text, "base64") };
}

function request(command, body = "") {
  process.stdout.write(`-> ${command}\n${Buffer.from(body).toString("base64").replace(/=+$/, "")}\n`);
  return read();
}

const stanzas = [];
for (let { args, body } = await read(); args[0] !== "done"; { args, body } = await read()) {
  if (args[0] === "recipient-stanza") stanzas.push({ args: args.slice(2), body });
}
if ((await request("unknown-command")).args[0] !== "unsupported") process.exit(1);
await request("msg", "touch the key");
const pin = String((await request("request-secret", "PIN:")).body);
appendFileSync(process.env.ATTEMPTS, `${pin}\n`);
if (pin !== "1234") await request("error identity 0", "wrong PIN");
const decrypter = new Decrypter();
decrypter.addIdentity(process.env.KEY);
await request("file-key 0", await decrypter.unwrapFileKey(stanzas));
await request("done");
