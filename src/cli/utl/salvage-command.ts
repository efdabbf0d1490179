/** salvage: makes a backup from the data directory of a member that fails to start. */

import { salvageMember } from "../../add-ons/offline/tools/salvage.ts";
import { shellWord } from "../../base/text/shell-word.ts";
import { type Command, ExitError } from "../cobra/command.ts";
import type { ToolIo } from "../cobra/tool-io.ts";
import { exactly, formatOf, logTo, orFail, patienceOf, Status, show } from "./context.ts";

export const salvage: Command<ToolIo> = {
  use: "salvage <filename> --data-dir {data dir} [options]",
  short: "Creates a snapshot file from the readable data in a damaged data directory",
  long: [
    "Makes a snapshot file of everything that can still be read in the data directory of a member that refuses to start, and reports up to which revision it is",
    "complete. The directory is only read. Changes that were found, but do not follow what is in the file, are listed in <filename>.in-doubt.jsonl.",
    "",
    "The exit status is 0 when the file holds everything that the member had, 3 when something is in doubt, and 1 when there is no file.",
  ].join("\n"),
  flags: [
    { name: "data-dir", kind: "string", help: "Required. The data directory of a stopped member." },
    { name: "wal-dir", kind: "string", help: "The member's --wal-dir, if it has one" },
  ],
  required: ["data-dir"],
  checkArgs: exactly(1),
  run: async (call) => {
    if (formatOf(call) === "protobuf") throw new ExitError(Status.badFeature, "protobuf not supported as output format");
    const { flags, args } = call;
    const [path = ""] = args;
    const report = await orFail("open", () =>
      salvageMember(
        path,
        { dataDir: flags.string("data-dir"), walDir: flags.string("wal-dir") || undefined, logger: logTo(call) },
        patienceOf(call),
      ),
    );
    const { revision, keyCount, completeRevision, found, inDoubt, others } = report;
    const complete = inDoubt.length === 0;
    const file = report.changes?.path ?? "";
    const members = others.map(({ name, peerUrls }) => `${name}=${peerUrls.join(",")}`);
    const lines = [
      `${path}: ${keyCount} keys at revision ${revision}`,
      complete
        ? "complete: everything that the member had written is in it"
        : completeRevision === 0
          ? "not known to be complete at any revision"
          : `complete up to revision ${completeRevision}`,
      ...inDoubt.map((line) => `in doubt: ${line}`),
      ...found.map((line) => `found: ${line}`),
      ...(members.length === 0
        ? []
        : [`unless a recovery has replaced them, the other members have all of it; prefer them while one is left: ${members.join(" ")}`]),
      `next: holdfastutl snapshot restore ${shellWord(path)} --data-dir {new directory}`,
    ];
    show(call, {
      simple: lines.join("\n"),
      json: {
        revision,
        totalKey: keyCount,
        complete,
        completeRevision,
        inDoubt,
        found,
        changes: report.changes?.count ?? 0,
        changesFile: file,
        others: members,
      },
      fields: [
        ["Revision", String(revision)],
        ["Keys", String(keyCount)],
        ["Complete", String(complete)],
        ["Complete revision", String(completeRevision)],
        ...inDoubt.map((line) => ["In doubt", JSON.stringify(line)] as const),
        ...found.map((line) => ["Found", JSON.stringify(line)] as const),
        ...members.map((line) => ["Other member", JSON.stringify(line)] as const),
      ],
      table: {
        headings: ["REVISION", "TOTAL KEYS", "COMPLETE", "COMPLETE REVISION", "IN DOUBT"],
        rows: [[revision, keyCount, complete, completeRevision, inDoubt.length].map(String)],
      },
    });
    if (!complete) throw new ExitError(Status.inDoubt);
  },
};
