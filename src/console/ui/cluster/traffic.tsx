/** The key prefixes and the clients with the most requests, summed over all members. */
import type { Traffic } from "../../../api/diagnostics.contract.ts";
import { perSecond } from "../bytes/amounts.ts";
import { fromBase64 } from "../bytes/byte-text.ts";
import { addressOf } from "../member/address.ts";
import { KeyName } from "../parts/key-name.tsx";
import { Table } from "../parts/table.tsx";
import { texts } from "../texts.ts";

const RATES = [texts.series["reads-per-second"], texts.series["writes-per-second"]];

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
          <Table label={texts.client} columns={[texts.client, texts.requests]} numbers={[texts.requests]}>
            {clients.map(({ client, requestsPerSecond }) => (
              <tr key={client}>
                <td class="name">{client}</td>
                <td class="number">{perSecond(requestsPerSecond)}</td>
              </tr>
            ))}
          </Table>
        )}
      </div>
      <p class="muted">{texts.trafficSource}</p>
    </section>
  );
}
