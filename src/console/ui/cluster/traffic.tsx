/** The busiest key prefixes and the costliest clients, summed over all members. */
import type { Traffic } from "../../../api/diagnostics.contract.ts";
import { byteRate, timeShare } from "../../../base/text/amounts.ts";
import { perSecond } from "../bytes/amounts.ts";
import { fromBase64 } from "../bytes/byte-text.ts";
import { addressOf } from "../member/address.ts";
import { KeyName } from "../parts/key-name.tsx";
import { Table } from "../parts/table.tsx";
import { texts } from "./texts.ts";

const RATES = [texts.series["reads-per-second"], texts.series["writes-per-second"]];
const COSTS = [texts.requests, texts.time, texts.clientBytes];

export function Busiest({ traffic: { prefixes, clients } }: { readonly traffic: Traffic }) {
  if (prefixes.length === 0 && clients.length === 0) return null;
  return (
    <section class="panel padded" aria-label={texts.busiest}>
      <h2>{texts.busiest}</h2>
      <div class="ways">
        <Table label={texts.prefix} columns={[texts.prefix, ...RATES]} numbers={RATES}>
          {prefixes.map(({ prefix, readsPerSecond, writesPerSecond }) => (
            <tr key={prefix}>
              <td>
                <a class="name" href={addressOf({ page: "keys", prefix: fromBase64(prefix) })}>
                  <KeyName bytes={fromBase64(prefix)} />
                </a>
              </td>
              <td class="number">{perSecond(readsPerSecond)}</td>
              <td class="number">{perSecond(writesPerSecond)}</td>
            </tr>
          ))}
        </Table>
        {clients.length > 0 && (
          <Table label={texts.client} columns={[texts.client, ...COSTS]} numbers={COSTS}>
            {clients.map(({ client, requestsPerSecond, timeShare: share = 0, bytesPerSecond = 0 }) => (
              <tr key={client}>
                <td class="name">{client}</td>
                <td class="number">{perSecond(requestsPerSecond)}</td>
                <td class="number">{timeShare(share)}</td>
                <td class="number">{byteRate(bytesPerSecond)}</td>
              </tr>
            ))}
          </Table>
        )}
      </div>
      <p class="muted">{texts.trafficSource}</p>
    </section>
  );
}
