import { KvraftError } from '../../base/errors.ts';
import { rpcLimits } from './wire/rpc-limits.ts';
import type { RpcRangePage } from './wire/rpc-replies.ts';
import type { RangeRequest } from './wire/rpc-requests.ts';
import { readableRange, seesAllOf } from '../../service/access/readable-range.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { KvReads, Pin } from '../../service/kv-reader.ts';
import { oldRecordOf, recordOf, versionOf } from './rpc-records.ts';

/** A range that is read page by page. */
interface OpenRange {
  readonly snapshot: Pick<Pin, 'version' | 'range' | 'close'>;
  readonly reverse: boolean;
  readonly keysOnly: boolean;
  readonly isOld: boolean;
  readonly stampMs: number;
  readonly asked: Pick<RangeRequest, 'start' | 'end'>;
  start: string;
  end: string | null;
}

/** The ranges that one connection reads, each from a state of the store that is held for it. */
export class RpcRanges {
  readonly #reads: KvReads;
  readonly #principal: Principal;
  readonly #ranges = new Map<number, OpenRange>();

  constructor(reads: KvReads, principal: Principal) {
    this.#reads = reads;
    this.#principal = principal;
  }

  /** The first page of a range that goes by the id of its request. Throws `OVERLOADED` when too many are open. */
  open(id: number, request: RangeRequest, stampMs: number): RpcRangePage {
    const { start, end, reverse, keysOnly, entriesMax, past } = request;
    if (this.#ranges.size >= rpcLimits.rangesMax || this.#ranges.has(id)) {
      const message = `this connection reads ${this.#ranges.size} ranges already: finish some before beginning others`;
      throw new KvraftError('OVERLOADED', message, { retryable: true });
    }
    const range = {
      snapshot:
        past === undefined ? this.#reads.openSnapshot() : this.#old(versionOf(past, stampMs, this.#reads)),
      isOld: past !== undefined,
      reverse,
      keysOnly,
      stampMs,
      asked: request,
      start,
      end,
    };
    this.#ranges.set(id, range);
    return this.#page(id, range, entriesMax);
  }

  /** The next page. Throws `SNAPSHOT_EXPIRED` when the state is not held any more. */
  next(id: number, entriesMax: number): RpcRangePage {
    const range = this.#ranges.get(id);
    if (range === undefined) {
      throw new KvraftError(
        'SNAPSHOT_EXPIRED',
        'the state that this range reads is not held any more: begin anew',
      );
    }
    return this.#page(id, range, entriesMax);
  }

  close(id: number): void {
    this.#ranges.get(id)?.snapshot.close();
    this.#ranges.delete(id);
  }

  closeAll(): void {
    for (const id of this.#ranges.keys()) this.close(id);
  }

  /** An earlier state needs nobody who holds it. */
  #old(version: number): OpenRange['snapshot'] {
    return {
      version,
      range: (query) => this.#reads.range(query, { at: version }),
      close: () => undefined,
    };
  }

  #page(id: number, range: OpenRange, entriesMax: number): RpcRangePage {
    const { snapshot, reverse, keysOnly, start, end, stampMs } = range;
    const limit = Math.min(Math.max(1, entriesMax), rpcLimits.pageEntriesMax);
    const { version } = snapshot;
    try {
      // What he may read now, whatever it was when he began.
      const { rights } = this.#principal;
      const query = { start, end, reverse, keysOnly, limit, bytesMax: rpcLimits.pageBytesMax };
      const { entries, next } = readableRange(rights, query, (part) => snapshot.range(part));
      const isPartial = !seesAllOf(rights, range.asked);
      const records = entries.map(({ key, record }) => ({
        key,
        ...(range.isOld ? oldRecordOf(record) : recordOf(record, stampMs, this.#reads)),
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
