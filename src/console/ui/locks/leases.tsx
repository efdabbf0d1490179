/**
 * A paginated list of leases with their remaining TTLs. These do not count down between
 * responses, because the page cannot see the keep-alives.
 */
import { duration, hexId } from "../bytes/amounts.ts";
import { fromBase64 } from "../bytes/byte-text.ts";
import { about } from "../member/about.ts";
import { useResponse } from "../member/polling.ts";
import { go } from "../member/route.ts";
import { Paging, useCursors } from "../parts/cursor-paging.tsx";
import { KeyName } from "../parts/key-name.tsx";
import { ListState } from "../parts/list-state.tsx";
import { texts } from "./texts.ts";

const SHOWN = 40;
const EVERY_MS = 3000;

export function Leases() {
  const cursors = useCursors();
  const leases = useResponse("leases", { limit: SHOWN, ...cursors.page }, { every: EVERY_MS, changed: about.value?.revision });
  const { value } = leases;
  return (
    <section aria-label={texts.leases}>
      <h3>{texts.leases}</h3>
      <ListState of={leases} count={value?.count ?? 0} restricted={value?.restricted === true} empty={texts.whatALeaseIs} />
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
                  <td class="number">{left === undefined ? "?" : duration(left)}</td>
                  <td class="number">{duration(grantedTtl)}</td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
      <Paging cursors={cursors} next={value?.next}>
        <span role="status">{value !== undefined && texts.leasesShown(value.rank, value.leases.length, value.count)}</span>
      </Paging>
    </section>
  );
}
