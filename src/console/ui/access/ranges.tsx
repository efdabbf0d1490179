/** Lists permissions with their key ranges. */

import type { VNode } from "preact";
import { type ByteText, fromBase64, isRangeOfPrefix } from "../bytes/byte-text.ts";
import type { AccessResponse } from "../contract.ts";
import { addressOf } from "../member/address.ts";
import { KeyName } from "../parts/key-name.tsx";
import { texts } from "./texts.ts";

type Range = AccessResponse["ranges"][number];

interface RangesProps {
  readonly ranges: readonly Range[];
  /** Rendered instead of the role name. */
  readonly beside?: (range: Range) => VNode;
}

const isEveryKey = (from: ByteText, end: ByteText): boolean => end === "\0" && from <= "\0";

export function Ranges({ ranges, beside }: RangesProps) {
  return (
    <ul class="plain">
      {ranges.map((range) => {
        const [key, end] = [fromBase64(range.key), fromBase64(range.rangeEnd)];
        return (
          <li key={`${range.role} ${range.type} ${range.key} ${range.rangeEnd}`}>
            {texts.permissionTypes[range.type]} <RangeName from={key} end={end} />{" "}
            {beside === undefined ? <span class="muted">{texts.throughRole(range.role)}</span> : beside(range)}
          </li>
        );
      })}
    </ul>
  );
}

/** Describes a key range as a single key, a prefix, or a start key with an optional end. */
function RangeName({ from, end }: { readonly from: ByteText; readonly end: ByteText }) {
  const name = (
    <a
      class="name"
      href={addressOf(
        end === "" ? { page: "keys", prefix: "", key: from } : { page: "keys", prefix: isRangeOfPrefix(from, end) ? from : "" },
      )}
    >
      <KeyName bytes={from} />
    </a>
  );
  if (end === "") return <>{name}</>;
  if (isEveryKey(from, end)) return <>{texts.everyKey}</>;
  if (isRangeOfPrefix(from, end)) {
    return (
      <>
        {texts.allBelow} {name}
      </>
    );
  }
  return (
    <>
      {texts.keysFrom} {name}
      {end !== "\0" && (
        <>
          {" "}
          {texts.upToKey} <KeyName bytes={end} />
        </>
      )}
    </>
  );
}
