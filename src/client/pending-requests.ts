import type { KvraftError } from '../common/errors.ts';
import type { Fields } from '../common/fields.ts';

/** The result of a request on one connection. `lost` means that the connection closed and the outcome is unknown. */
export type LinkReply<T> =
  | { readonly kind: 'ok'; readonly value: T }
  | { readonly kind: 'error'; readonly error: KvraftError }
  | { readonly kind: 'lost' };

/** A request that is waiting for its reply on one connection. */
export interface PendingRequest {
  /** The size of the request's frame. */
  readonly bytes: number;
  /** True if a prompt reply is expected. A watch gets its reply only when something changes. */
  readonly isUrgent: boolean;
  /** Parses the reply and returns a function that delivers it. Throws `PROTOCOL`. */
  read(fields: Fields): () => void;
  fail(reply: LinkReply<never>): void;
}

/** The requests in flight on one connection, indexed by ID. */
export class PendingRequests {
  readonly #requests = new Map<number, PendingRequest>();
  #bytes = 0;
  #urgent = 0;

  get count(): number {
    return this.#requests.size;
  }

  /** The total size of the requests' frames. */
  get bytes(): number {
    return this.#bytes;
  }

  get urgent(): number {
    return this.#urgent;
  }

  get(id: number): PendingRequest | undefined {
    return this.#requests.get(id);
  }

  add(id: number, request: PendingRequest): void {
    this.#requests.set(id, request);
    this.#bytes += request.bytes;
    if (request.isUrgent) this.#urgent++;
  }

  /** Returns true if the request was pending. */
  remove(id: number): boolean {
    const request = this.#requests.get(id);
    if (request === undefined) return false;
    this.#requests.delete(id);
    this.#bytes -= request.bytes;
    if (request.isUrgent) this.#urgent--;
    return true;
  }

  /** Removes and returns all requests. */
  takeAll(): PendingRequest[] {
    const all = [...this.#requests.values()];
    this.#requests.clear();
    this.#bytes = 0;
    this.#urgent = 0;
    return all;
  }
}
