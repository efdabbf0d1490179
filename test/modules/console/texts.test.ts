/** What the page makes of bytes: nothing is lost on the way to people's eyes and back. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { keyPath } from "../../../src/client/index.ts";
import {
  fromBase64,
  fromText,
  isRangeOfPrefix,
  rangeEndOf,
  shown,
  toBase64,
  toText,
  typed,
} from "../../../src/console/ui/bytes/byte-text.ts";
import { draftOf, edited, textOf } from "../../../src/console/ui/bytes/draft.ts";
import { indented, onOneLine } from "../../../src/console/ui/bytes/json-layout.ts";
import { asPart, partsOf } from "../../../src/console/ui/bytes/key-parts.ts";
import { hexLines, prettyJson, recognise } from "../../../src/console/ui/bytes/values.ts";
import { addressOf, readAddress } from "../../../src/console/ui/member/address.ts";

const bytes = fc.uint8Array({ maxLength: 40 }).map((array) => String.fromCharCode(...array));
/** Much of it is valid, and some of it hidden. */
const texts = fc.string({ unit: "binary", maxLength: 20 }).map(fromText);
const anything = fc.oneof(bytes, texts, fc.constantFrom(" a ", "a  b", "\\x41", "\\", "a\u0000b", "\xc3", fromText("\u202eabc\u00a0")));

describe("keys as people see them", () => {
  it("can be typed again, byte for byte", () => {
    fc.assert(fc.property(anything, (key) => typed(shown(key)) === key));
  });

  it("differ where the bytes differ", () => {
    fc.assert(fc.property(anything, anything, (a, b) => a === b || shown(a) !== shown(b)));
  });

  it("show invisible characters", () => {
    expect(shown(fromText("a b/ü€"))).toBe("a b/ü€");
    expect(shown(`${fromText("🐀")}\xf0`)).toBe("🐀\\xf0");
    expect(shown(fromText(" a  b\u00a0\u202e\u200b\n\\"))).toBe("\\x20a\\x20 b\\u{a0}\\u{202e}\\u{200b}\\n\\\\");
    expect(shown("\xff\x00a")).toBe("\\xff\\x00a");
    fc.assert(fc.property(anything, (key) => !/[\p{C}\p{Zl}\p{Zp}]|[^\S ]/u.test(shown(key))));
  });

  it("round-trip through a URL", () => {
    fc.assert(
      fc.property(anything, anything, (prefix, key) => {
        const route = { page: "keys", prefix, key, at: "812" } as const;
        expect(readAddress(addressOf(route))).toEqual(route);
      }),
    );
    expect(readAddress("#/nonsense")).toEqual({ page: "keys", prefix: "" });
  });

  it("have the range of their prefix", () => {
    expect(rangeEndOf("a/")).toBe("a0");
    expect(rangeEndOf("a\xff\xff")).toBe("b");
    expect(rangeEndOf("\xff")).toBe("\0");
    expect(isRangeOfPrefix("a/", "a0")).toBe(true);
    expect(isRangeOfPrefix("a/", "b")).toBe(false);
  });
});

describe("values", () => {
  it("have their format detected", () => {
    const forms = ['{"a":1}', "[1]", "plain", "{no json", "\x00\x01", "k8s\0\x0a", ""].map((value) => recognise(value).form);
    expect(forms).toEqual(["json", "json", "text", "text", "hex", "yaml", "text"]);
  });

  it("keep every character of JSON but the space between", () => {
    const solid = (text: string): string => text.replace(/"(?:[^"\\]|\\.)*"|\s+/g, (piece) => (piece.startsWith('"') ? piece : ""));
    fc.assert(
      fc.property(fc.json(), fc.constantFrom(undefined, 1, 3), (json, space) => {
        const text = JSON.stringify(JSON.parse(json), null, space);
        const pretty = prettyJson(text)
          .map((token) => token.text)
          .join("");
        expect(solid(pretty)).toBe(solid(text));
        expect(JSON.parse(pretty)).toEqual(JSON.parse(text));
      }),
    );
    const odd = '{"id":90071992547409931234,"id":1.10,"e":1E+2}';
    expect(solid(prettyJson(odd).reduce((all, token) => all + token.text, ""))).toBe(odd);
  });

  it("are shown in hexadecimal, sixteen a line", () => {
    expect(hexLines("ABCDEFGH\x00\xff23456!Z").split("\n")).toEqual([
      "00000000  41 42 43 44 45 46 47 48  00 ff 32 33 34 35 36 21  ABCDEFGH··23456!",
      "00000010  5a                                                Z",
    ]);
  });

  it("survive base64 and UTF-8", () => {
    fc.assert(fc.property(anything, (value) => fromBase64(toBase64(value)) === value));
    fc.assert(fc.property(fc.string({ unit: "grapheme" }), (text) => toText(fromText(text)) === text));
  });
});

describe("a draft", () => {
  const lines = fc.array(fc.constantFrom("a", "\r", "\n", "\r\n")).map((pieces) => pieces.join(""));

  it("keeps the line endings outside a replaced selection", () => {
    fc.assert(
      fc.property(lines, fc.nat(), fc.nat(), fc.constantFrom("", "Z"), (stored, a, b, input) => {
        const units = stored.match(/\r\n|./gs) ?? [];
        const [from = 0, to = 0] = [a, b].map((n) => n % (units.length + 1)).sort((x, y) => x - y);
        const draft = draftOf(stored);
        const text = draft.text.slice(0, from) + input + draft.text.slice(to);
        expect(textOf(edited(draft, text, from + input.length))).toBe([...units.slice(0, from), input, ...units.slice(to)].join(""));
      }),
    );
  });

  it("gets its line endings back with undo and redo", () => {
    const stored = "a\r\nb\nc\r";
    const joined = edited(edited(draftOf(stored), "ab\nc\n", 1), "abc\n", 2);
    const undone = edited(edited(edited(joined, "", 0), "abc\n", 4, "historyUndo"), "a\nb\nc\n", 2, "historyUndo");
    expect(textOf(undone)).toBe(stored);
    const redone = edited(undone, "abc\n", 2, "historyRedo");
    expect([redone, edited(redone, "a\nb\nc\n", 2, "historyUndo")].map(textOf)).toEqual(["abc\r", stored]);
  });

  it("gives a new line the ending of its neighbors", () => {
    expect(textOf(edited(edited(draftOf("a\r\nb"), "", 0), "a\nb", 3))).toBe("a\r\nb");
    expect(textOf(edited(draftOf("a\r\nb"), "a\nb\n", 4))).toBe("a\r\nb\r\n");
  });
});

describe("a key that keyPath has built", () => {
  const date = fc.date({ min: new Date(0), max: new Date(4e12), noInvalidDate: true });
  const parts = fc.array(fc.oneof(fc.string({ minLength: 1 }), fc.integer(), date), { minLength: 2 });

  it("is shown by its parts, and found by each of them", () => {
    fc.assert(
      fc.property(parts, (all) => {
        const key = keyPath(...all);
        const plain = all.map((part) => (part instanceof Date ? part.toISOString() : String(part)));
        expect(partsOf(key)).toEqual(plain.map((text, at) => (typeof all[at] === "string" ? `"${shown(text)}"` : text)));
        expect(plain.filter((text) => !key.includes(text) && !key.includes(asPart(text)))).toEqual([]);
      }),
    );
  });

  it("is distinguished from other keys", () => {
    for (const key of ["", "a/b", "a%20b", "price$", "a/#general", "a$b$/c"]) expect(partsOf(key)).toEqual([]);
  });
});

describe("JSON that is stored on one line", () => {
  it.each(['{"id":12345678901234567890,"id":1.50,"a: b, c":[{},[],"\\u00e9\\""]}', '{"python": [1, 2], "b": {"c": null}}', "[true]\n"])(
    "is indented for editing and joined again byte for byte: %s",
    (stored) => {
      expect(indented(stored)).toContain("\n  ");
      expect(onOneLine(indented(stored) ?? "", stored)).toBe(stored);
    },
  );

  it("keeps its content whatever it is", () => {
    fc.assert(
      fc.property(fc.array(fc.jsonValue()), (value) => {
        const stored = JSON.stringify(value);
        return onOneLine(indented(stored) ?? "", stored) === stored;
      }),
    );
  });

  it("is distinguished from other values, which keep their layout", () => {
    for (const text of ['{\n"a": 1}', "12", '{"a": 1', "[text]", '{ "a": 1 }']) expect(indented(text)).toBeUndefined();
    expect(onOneLine('{\n  "a": oops\n}', '{"a":1}')).toBe('{"a":oops}');
  });

  it("stays small when it is deeply nested", () => {
    expect(indented(`${"[".repeat(2000)}${"]".repeat(2000)}`)?.length).toBeLessThan(400_000);
  });
});
