/** Forwards range reads and tracks the highest revision that the proxy has seen. */
import * as api from "../api/index.ts";
import { pause } from "../base/async/waiting.ts";
import { EtcdError, GrpcCode } from "../base/errors.ts";
import type { Revision } from "../base/ids.ts";
import type { CallContext } from "../server/index.ts";
import type { Upstream } from "./upstream.ts";

/** Attempts per member to get a response that is at least as new as the earlier ones. */
const ATTEMPTS_PER_MEMBER = 5;
const RETRY_MS = 10;

export class Reads {
  readonly #upstream: Upstream;
  /** Makes serializable reads monotonic, whichever member serves them. */
  readonly #inOrder: boolean;
  #header = api.ResponseHeader.create({});

  constructor(upstream: Upstream, options: { inOrder: boolean }) {
    this.#upstream = upstream;
    this.#inOrder = options.inOrder;
  }

  /** The header with the highest revision seen so far. */
  get header(): api.ResponseHeader {
    return this.#header;
  }

  saw(header: api.ResponseHeader | undefined): void {
    if (header !== undefined && header.revision >= this.#header.revision) this.#header = header;
  }

  /** Records a revision up to which watch events were delivered. */
  sawRevision(revision: Revision): void {
    if (revision > this.#header.revision) this.#header = { ...this.#header, revision };
  }

  async range(request: api.RangeRequest, context: CallContext): Promise<api.RangeResponse> {
    const least = this.#inOrder && request.serializable ? this.#header.revision : 0;
    for (let left = ATTEMPTS_PER_MEMBER * this.#upstream.endpoints.length; left > 0; left -= 1) {
      const response = await this.#upstream.call(api.KvService.range, request, context, "read");
      if ((response.header?.revision ?? 0) >= least) {
        this.saw(response.header);
        return response;
      }
      await pause(this.#upstream.clock, RETRY_MS, context.signal);
    }
    const text = "etcdclient: no cluster members have a revision higher than the previously received revision";
    throw new EtcdError("no-newer-revision", GrpcCode.Unknown, text);
  }
}
