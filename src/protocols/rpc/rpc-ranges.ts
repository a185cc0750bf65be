import { KvraftError } from '../../base/errors.ts';
import { rpcLimits } from './wire/rpc-limits.ts';
import type { RpcRangePage } from './wire/rpc-replies.ts';
import type { RangeRequest } from './wire/rpc-requests.ts';
import type { ReadView, Scan } from '../../service/kv-service.ts';
import { oldRecordOf, recordOf } from './rpc-records.ts';

/** A range that is read page by page. */
interface OpenRange {
  readonly scan: Scan;
  /** An earlier version, which needs no pin; null for the current one. */
  readonly at: number | null;
  readonly reverse: boolean;
  readonly keysOnly: boolean;
  readonly stampMs: number;
  start: string;
  end: string | null;
}

/** The open ranges of one connection. Each reads from a fixed version of the store. */
export class RpcRanges {
  readonly #ranges = new Map<number, OpenRange>();

  /**
   * Opens a range, identified by its request id, and returns its first page. Throws `OVERLOADED` if too many are open.
   */
  open(id: number, request: RangeRequest, view: ReadView, at: number | null): RpcRangePage {
    const { start, end, reverse, keysOnly, entriesMax } = request;
    if (this.#ranges.size >= rpcLimits.rangesMax || this.#ranges.has(id)) {
      const message = `this connection already has ${this.#ranges.size} open ranges: finish or close some first`;
      throw new KvraftError('OVERLOADED', message, { retryable: true });
    }
    const scan = view.scan({ start, end }, { action: 'range', isPartial: true });
    if (at === null) scan.pin();
    const range = { scan, at, reverse, keysOnly, stampMs: view.stampMs, start, end };
    this.#ranges.set(id, range);
    return this.#page(id, range, entriesMax);
  }

  /** Returns the next page. Throws `SNAPSHOT_EXPIRED` if the range's version is no longer pinned. */
  next(id: number, entriesMax: number): RpcRangePage {
    const range = this.#ranges.get(id);
    if (range === undefined) {
      throw new KvraftError(
        'SNAPSHOT_EXPIRED',
        'the snapshot for this range has expired: start the range again',
      );
    }
    return this.#page(id, range, entriesMax);
  }

  close(id: number): void {
    this.#ranges.get(id)?.scan.unpin();
    this.#ranges.delete(id);
  }

  closeAll(): void {
    for (const id of this.#ranges.keys()) this.close(id);
  }

  #page(id: number, range: OpenRange, entriesMax: number): RpcRangePage {
    const { scan, at, reverse, keysOnly, start, end, stampMs } = range;
    const limit = Math.min(Math.max(1, entriesMax), rpcLimits.pageEntriesMax);
    const version = at ?? scan.version;
    try {
      const query = { start, end, reverse, keysOnly, limit, bytesMax: rpcLimits.pageBytesMax };
      const { entries, next } = scan.page(query, at === null ? {} : { at });
      const isPartial = !scan.isComplete;
      const records = entries.map(({ key, record }) => ({
        key,
        ...(at === null ? recordOf(record, stampMs, scan) : oldRecordOf(record)),
      }));
      if (next === null) this.close(id);
      else if (reverse) range.end = next;
      else range.start = next;
      return { range: next === null ? 0 : id, version, entries: records, isPartial };
    } catch (error) {
      this.close(id);
      throw error;
    }
  }
}
