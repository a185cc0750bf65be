/**
 * Decodes a stream, and checks that it is consistent. Its nodes come first, then its counters, and then its groups. A node is a base id
 * and a listpack:
 *
 *     header    live entries, deleted entries, number of shared fields, their names, 0
 *     entry     flags, both parts of the id relative to the base, the values of the shared fields or a count and pairs, its element count
 */
import { createHash } from 'node:crypto';
import { formatId } from '../../collections/read.ts';
import { parseInt64, parseInteger } from '../numbers.ts';
import { Deliveries, ID_BYTES } from './deliveries.ts';
import { damaged, ENTRY_FLAG, REDIS_TYPE, TYPE } from './format.ts';
import type { Input, Reading } from './input.ts';
import { decodeContainer, type ValueSink } from './items.ts';
import { listpackElements, nextOf, type Elements } from './packed.ts';

const ZERO_ID = /* @__PURE__ */ new Uint8Array(ID_BYTES);

/** V8 hashes very long strings by their length alone, which would make a set of them quadratic. No byte string equals a marked digest. */
const PLAIN_NAME_BYTES_MAX = 1_024;

const inconsistent = (): never => damaged('a stream is inconsistent');

/** `code` is the RDB type. Each later one adds fields. */
export const readStream = (input: Input, sink: ValueSink, code: number): Reading =>
  new StreamReader(input, sink, code).read();

class StreamReader {
  readonly #input: Input;
  readonly #sink: ValueSink;
  readonly #code: number;
  #length = 0;
  #firstId = 0n;
  #lastId = 0n;

  constructor(input: Input, sink: ValueSink, code: number) {
    this.#input = input;
    this.#sink = sink;
    this.#code = code;
  }

  *read(): Reading {
    const input = this.#input;
    let isComplete = true;
    for (let left = yield* input.length(); left > 0; left--) {
      const [base, node] = [yield* input.packed(), yield* input.packed()];
      if (node === null) isComplete = false;
      else
        decodeContainer(this.#sink, () =>
          this.#addNode(base?.length === ID_BYTES ? base : inconsistent(), listpackElements(node)),
        );
    }
    if ((yield* input.length()) !== this.#length && isComplete) this.#wrongCounter();
    yield* this.#readCounters();
    const groups = new Set<string>();
    for (let left = yield* input.length(); left > 0; left--)
      yield* this.#readGroup(this.#unique(groups, yield* input.string()));
    if (this.#code >= REDIS_TYPE.stream4) yield* this.#skipProducers();
  }

  #addNode(base: Buffer, elements: Elements): void {
    const [ms, sequence] = [base.readBigUInt64BE(0), base.readBigUInt64BE(8)];
    const next = (): string => {
      this.#sink.step?.();
      return nextOf(elements);
    };
    const count = (): number => parseInteger(next()) ?? inconsistent();
    const after = (part: bigint): bigint => BigInt.asUintN(64, part + (parseInt64(next()) ?? inconsistent()));
    const [live, deleted] = [count(), count()];
    const shared: string[] = [];
    for (let left = count(); left > 0; left--) shared.push(next());
    if (count() !== 0) inconsistent();
    const length = this.#length + live;
    for (let left = live + deleted; left > 0; left--) {
      const flags = count();
      const id = (after(ms) << 64n) | after(sequence);
      const row = ['entry', formatId(id)];
      if ((flags & ENTRY_FLAG.sameFields) !== 0) for (const field of shared) row.push(field, next());
      else for (let pairs = count(); pairs > 0; pairs--) row.push(next(), next());
      count();
      if ((flags & ENTRY_FLAG.deleted) === 0) this.#addEntry(id, row);
    }
    if (this.#length !== length || elements.next().done !== true) inconsistent();
  }

  #addEntry(id: bigint, row: readonly string[]): void {
    if (id <= this.#lastId || row.length === 2) inconsistent();
    if (this.#length++ === 0) this.#firstId = id;
    this.#lastId = id;
    this.#sink.add(row);
  }

  *#readCounters(): Reading {
    const lastId = yield* this.#id();
    const [, maxDeletedId, added] =
      this.#code >= TYPE.stream2
        ? [yield* this.#id(), yield* this.#id(), yield* this.#input.length()]
        : [0n, 0n, this.#length];
    if (lastId < this.#lastId || added < this.#length) this.#wrongCounter();
    if (lastId > this.#lastId) this.#lastId = lastId;
    // XSETID refuses a deleted id above the last one, so no command could copy such a stream.
    const deletedId = maxDeletedId < this.#lastId ? maxDeletedId : this.#lastId;
    this.#sink.add([
      'stream',
      formatId(this.#lastId),
      String(Math.max(added, this.#length)),
      formatId(deletedId),
    ]);
  }

  *#readGroup(group: string): Reading {
    const input = this.#input;
    const lastId = yield* this.#id();
    const read =
      this.#code >= TYPE.stream2 ? BigInt.asIntN(64, yield* input.uint64()) : this.#entriesThrough(lastId);
    if (read < -1) this.#wrongCounter();
    this.#sink.add(['group', group, formatId(lastId), String(read < -1 ? -1 : read)]);
    const count = yield* input.length();
    const deliveries = new Deliveries(count);
    let hasZeroId = false;
    for (let left = count; left > 0; left--) {
      this.#sink.step?.();
      const id = yield* input.bytes(ID_BYTES);
      hasZeroId ||= id.equals(ZERO_ID);
      deliveries.add(id, [Math.max(0, yield* input.time()), yield* input.length()]);
    }
    if (deliveries.size !== count || hasZeroId) this.#unreadable();
    const consumers = new Set<string>();
    for (let left = yield* input.length(); left > 0; left--)
      yield* this.#readConsumer(group, this.#unique(consumers, yield* input.string()), deliveries);
    if (this.#code >= REDIS_TYPE.stream5) yield* this.#readReleased(group, consumers, deliveries);
    if (deliveries.size > 0) this.#unreadable();
  }

  *#readConsumer(group: string, name: string, deliveries: Deliveries): Reading {
    const seenMs = Math.max(0, yield* this.#input.time());
    const activeMs = this.#code >= TYPE.stream3 ? Math.max(-1, yield* this.#input.time()) : seenMs;
    this.#sink.add(['consumer', group, name, String(seenMs), String(activeMs)]);
    yield* this.#readPending(group, name, deliveries);
  }

  /** The entries that XNACK has released get a consumer of their own, from which others can claim them. */
  *#readReleased(group: string, consumers: ReadonlySet<string>, deliveries: Deliveries): Reading {
    let name = 'released';
    while (consumers.has(name)) name += '+';
    if (deliveries.size > 0) {
      this.#sink.lose('releasedEntries');
      this.#sink.add(['consumer', group, name, '0', '-1']);
    }
    yield* this.#readPending(group, name, deliveries);
  }

  *#readPending(group: string, consumer: string, deliveries: Deliveries): Reading {
    for (let left = yield* this.#input.length(); left > 0; left--) {
      const bytes = yield* this.#input.bytes(ID_BYTES);
      const id = `${bytes.readBigUInt64BE(0)}-${bytes.readBigUInt64BE(8)}`;
      const delivery = deliveries.take(bytes);
      if (delivery === undefined) this.#unreadable();
      else this.#sink.add(['delivered', group, consumer, id, ...delivery.map(String)]);
    }
  }

  /** Two settings precede the producers, and two statistics follow them. */
  *#skipProducers(): Reading {
    const input = this.#input;
    yield* input.skipLengths(2);
    for (let producers = yield* input.length(); producers > 0; producers--) {
      this.#sink.lose('producers');
      yield* input.skipString();
      for (let left = yield* input.length(); left > 0; left--) {
        yield* input.skipString();
        yield* this.#id();
      }
    }
    yield* input.skipLengths(2);
  }

  /** The first format lacks the number of entries that a group has read. Like Redis, this derives it only at the ends of the stream. */
  #entriesThrough(id: bigint): number {
    if (this.#length === 0 || id === this.#lastId) return this.#length;
    return id > this.#firstId ? -1 : Number(id === this.#firstId);
  }

  /** Redis loads the counters of a stream without comparing them with its entries. */
  #wrongCounter(): void {
    if (this.#sink.isTolerant !== true) inconsistent();
  }

  #unreadable(): void {
    decodeContainer(this.#sink, inconsistent);
  }

  #unique(names: Set<string>, name: string): string {
    const key =
      name.length > PLAIN_NAME_BYTES_MAX ? `\u0100${createHash('sha256').update(name).digest('hex')}` : name;
    if (names.has(key)) this.#unreadable();
    names.add(key);
    return name;
  }

  *#id(): Reading<bigint> {
    return ((yield* this.#input.uint64()) << 64n) | (yield* this.#input.uint64());
  }
}
