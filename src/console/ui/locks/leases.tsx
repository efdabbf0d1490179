/** A paginated list of leases with their remaining TTLs. */
import { useState } from "preact/hooks";
import { duration, hexId } from "../bytes/amounts.ts";
import { fromBase64 } from "../bytes/byte-text.ts";
import { about, now } from "../member/about.ts";
import { useResponse } from "../member/polling.ts";
import { go } from "../member/route.ts";
import { ErrorMessage } from "../parts/error-message.tsx";
import { KeyName } from "../parts/key-name.tsx";
import { texts } from "./texts.ts";

const SHOWN = 40;
const EVERY_MS = 10_000;

export function Leases() {
  /**
   * The cursors of the visited pages. Once set, the paging buttons stay rendered, so they keep the
   * keyboard focus.
   */
  const [cursors, setCursors] = useState<readonly string[]>();
  const from = cursors?.at(-1);
  const leases = useResponse(
    "leases",
    { limit: SHOWN, ...(from === undefined ? {} : { from }) },
    { every: EVERY_MS, changed: about.value?.revision },
  );
  const { value } = leases;
  const next = value?.next;
  // As in etcd, the list needs permission for the keys of all leases.
  if (leases.error?.reason === "permission-denied") return null;
  return (
    <section aria-label={texts.leases}>
      <h3>{texts.leases}</h3>
      <ErrorMessage error={leases.error} at={leases.at} />
      {value !== undefined && value.count === 0 && <p class="muted">{texts.whatALeaseIs}</p>}
      {value !== undefined && value.count > 0 && (
        <div class="scrolls">
          <table>
            <thead>
              <tr>
                <th scope="col">{texts.leaseId}</th>
                <th scope="col">{texts.pages.keys}</th>
                <th scope="col" class="number">
                  {texts.timeLeft}
                </th>
                <th scope="col" class="number">
                  {texts.granted}
                </th>
              </tr>
            </thead>
            <tbody>
              {value.leases.map(({ id, left, grantedTtl, keys, key }) => (
                <tr key={id}>
                  <td>
                    <button type="button" class="link name one-line" onClick={() => go({ view: id })}>
                      {hexId(id)}
                    </button>
                  </td>
                  <td>
                    {key !== undefined && (
                      <span class="name">
                        <KeyName bytes={fromBase64(key)} />
                      </span>
                    )}{" "}
                    {keys !== 1 && <span class="muted">{texts.otherKeys(keys)}</span>}
                  </td>
                  <td class="number">
                    {left === undefined ? "?" : duration(left - Math.max(0, Math.floor((now.value - leases.at) / 1000)))}
                  </td>
                  <td class="number">{duration(grantedTtl)}</td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
      {(cursors !== undefined || next !== undefined) && (
        <p class="muted">
          <button type="button" aria-disabled={from === undefined} onClick={() => setCursors(cursors?.slice(0, -1))}>
            {texts.previousLeases}
          </button>{" "}
          <button
            type="button"
            aria-disabled={next === undefined}
            onClick={() => next !== undefined && setCursors([...(cursors ?? []), next])}
          >
            {texts.nextLeases}
          </button>{" "}
          <span role="status">{value !== undefined && texts.leasesShown(value.rank, value.leases.length, value.count)}</span>
        </p>
      )}
    </section>
  );
}
