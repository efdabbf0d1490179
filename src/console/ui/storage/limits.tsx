/** The limited prefixes, fullest first. Limits are changed on the command line. */
import { hasMuchHistory } from "../../../layouts/prefix-limit.ts";
import { count, plural, size } from "../bytes/amounts.ts";
import { fromBase64 } from "../bytes/byte-text.ts";
import type { Usage } from "../contract.ts";
import { health } from "../member/health.ts";
import { commands } from "../parts/commands.ts";
import { Copyable } from "../parts/copy.tsx";
import { Bar } from "./bar.tsx";
import { bytesOf, FolderName } from "./rankings.tsx";
import { texts } from "./texts.ts";

function shareOf(usage: Usage): number {
  return Math.max(usage.limitBytes && bytesOf(usage) / usage.limitBytes, usage.limitKeys && usage.keys / usage.limitKeys);
}

const isFull = ({ key }: Usage): boolean => health.value.value?.fullLimits.includes(key) === true;

export function Limits({ limits }: { readonly limits: readonly Usage[] }) {
  if (limits.length === 0) return null;
  return (
    <section class="panel padded" aria-label={texts.limits}>
      <h2>{texts.limits}</h2>
      <ul class="plain limits">
        {limits
          .toSorted((a, b) => Number(isFull(b)) - Number(isFull(a)) || shareOf(b) - shareOf(a))
          .map((usage) => (
            <Limit key={usage.key} usage={usage} />
          ))}
      </ul>
      <p class="muted">{texts.whatALimitIs}</p>
      <Copyable text={commands.any("limit", "set", "PREFIX", "--bytes", "N", "--keys", "N")} />
    </section>
  );
}

function Limit({ usage }: { readonly usage: Usage }) {
  const { key, keys, currentBytes, historyBytes, limitBytes, limitKeys, separate } = usage;
  const bytes = bytesOf(usage);
  return (
    <li>
      <FolderName name={fromBase64(key)} /> {isFull(usage) && <strong class="bad">{texts.full}</strong>}{" "}
      {separate && <span class="muted">{texts.separate}</span>}
      {limitBytes > 0 && (
        <>
          <Bar share={bytes / limitBytes} isFull={isFull(usage)} />
          {texts.ofLimit(size(bytes), size(limitBytes), bytes / limitBytes)}{" "}
          {historyBytes > 0 && hasMuchHistory(currentBytes, historyBytes) && texts.ofItHistory(size(historyBytes))}
        </>
      )}
      {limitKeys > 0 && (
        <>
          <Bar share={keys / limitKeys} isFull={isFull(usage) && limitBytes === 0} />
          {texts.ofLimit(count(keys), plural(limitKeys, "key"), keys / limitKeys)}
        </>
      )}
    </li>
  );
}
