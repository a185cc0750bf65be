/** Encodes rows (`items.ts`) in the plain encodings, which every version reads and converts to those that its settings select. */
import { FIELD_EXPIRY_MS_MAX, idOf, scoreOf, type Row } from '../../collections/read.ts';
import { ENTRY_FLAG, isValkey, REDIS_TYPE, TYPE, VALKEY_TYPE, VERSION } from './format.ts';
import type { Outline, StreamRow } from './items.ts';
import type { Output } from './output.ts';

/** The default size of a stream's nodes in Redis. */
const NODE = { entries: 100, bytes: 4_096 } as const;

export interface ValueWriter {
  add(row: Row): void;
  end?(): void;
}

const keepsFieldTtls = ({ version, firstExpiryMs }: Outline): boolean =>
  firstExpiryMs !== undefined && version >= VERSION.fieldTtls;

export function typeCodeOf(outline: Outline): number {
  const { type, version } = outline;
  if (keepsFieldTtls(outline)) return (isValkey(version) ? VALKEY_TYPE : REDIS_TYPE).hashWithTtls;
  if (type !== 'stream') return TYPE[type];
  if (version >= VERSION.activeTimes) return TYPE.stream3;
  return version >= VERSION.streamCounters ? TYPE.stream2 : TYPE.stream1;
}

/** Starts a value, after its type and key. */
export function beginValue(output: Output, outline: Outline): ValueWriter {
  const { type, length } = outline;
  if (type === 'stream') return new StreamWriter(output, outline);
  if (type === 'hash') return beginHash(output, outline);
  if (type !== 'string') output.length(length);
  if (type === 'zset')
    return { add: ([member = '', score = '']) => output.string(member).double(scoreOf(score)) };
  return { add: (row) => row.forEach((column) => output.string(column)) };
}

function beginHash(output: Output, outline: Outline): ValueWriter {
  const { length, version, firstExpiryMs = 0 } = outline;
  const pair = ([field = '', value = '']: Row): Output => output.string(field).string(value);
  if (!keepsFieldTtls(outline) || isValkey(version)) {
    output.length(length);
    return { add: keepsFieldTtls(outline) ? (row) => pair(row).int64(BigInt(row[2] ?? -1)) : pair };
  }
  const firstMs = Math.min(firstExpiryMs, FIELD_EXPIRY_MS_MAX);
  output.int64(BigInt(firstMs)).length(length);
  return {
    add(row) {
      output.length(row[2] === undefined ? 0 : Math.min(Number(row[2]), FIELD_EXPIRY_MS_MAX) - firstMs + 1);
      pair(row);
    },
  };
}

interface Delivery {
  /** The sixteen bytes of the id, big-endian. */
  readonly id: string;
  readonly atMs: string | number;
  readonly count: string | number;
}

type Counted<T> = Iterable<T> & { readonly length: number };

/** A group or a consumer: its row, and its pending entries. */
interface Owner<Pending = Counted<Delivery>> {
  readonly row: Row;
  readonly pending: Pending;
}

export interface PendingGroup extends Owner {
  readonly consumers: Counted<Owner>;
}

const low = (id: bigint): bigint => BigInt.asUintN(64, id);

/** `stream-reader.ts` describes the format. Groups are written last, because each count precedes its items. */
class StreamWriter implements ValueWriter {
  readonly #output: Output;
  readonly #outline: Outline;
  /** The number of nodes precedes them, so all but the last have the same number of entries. */
  readonly #nodeEntries: number;
  readonly #node: Row[] = [];
  readonly #groups: { readonly row: Row; readonly consumers: Owner<Delivery[]>[] }[] = [];
  #firstId = 0n;

  constructor(output: Output, outline: Outline) {
    this.#output = output;
    this.#outline = outline;
    const fitting = Math.floor((NODE.bytes * outline.length) / (outline.bytes + 1));
    this.#nodeEntries = Math.max(1, Math.min(NODE.entries, fitting));
    output.length(Math.ceil(outline.length / this.#nodeEntries));
  }

  add(row: StreamRow): void {
    const [kind] = row;
    const consumers = this.#groups.at(-1)?.consumers;
    if (kind === 'stream') this.#writeCounters(row);
    else if (kind === 'group') this.#groups.push({ row, consumers: [] });
    else if (kind === 'consumer') consumers?.push({ row, pending: [] });
    else if (kind === 'delivered')
      consumers?.at(-1)?.pending.push({ id: rawId(idOf(row[3])), atMs: row[4], count: row[5] });
    else if (this.#node.push(row) === this.#nodeEntries) this.#writeNode();
  }

  end(): void {
    const groups = this.#groups.map(({ row, consumers }) => ({
      row,
      consumers,
      pending: consumers.flatMap(({ pending }) => pending).sort((a, b) => (a.id < b.id ? -1 : 1)),
    }));
    for (const _ of writeGroups(this.#output, this.#outline.version, groups));
  }

  #writeNode(): void {
    const rows = this.#node.splice(0) as StreamRow[];
    const [first] = rows;
    if (first === undefined) return;
    const base = idOf(first[1]);
    this.#firstId ||= base;
    const shared = first.filter((_, at) => at >= 2 && at % 2 === 0);
    const elements: (string | number | bigint)[] = [rows.length, 0, shared.length, ...shared, 0];
    for (const row of rows) {
      const [id, start] = [idOf(row[1]), elements.length];
      const isSame = row.length === first.length && shared.every((field, at) => field === row[2 + 2 * at]);
      elements.push(isSame ? ENTRY_FLAG.sameFields : 0);
      elements.push(BigInt.asIntN(64, (id >> 64n) - (base >> 64n)), BigInt.asIntN(64, id - base));
      if (!isSame) elements.push(row.length / 2 - 1);
      for (let at = 2; at < row.length; at++) if (!isSame || at % 2 === 1) elements.push(row[at] as string);
      elements.push(elements.length - start);
    }
    this.#output.string(rawId(base)).listpack(elements);
  }

  #writeCounters([, lastId, added, maxDeletedId]: StreamRow): void {
    this.#writeNode();
    this.#output.length(this.#outline.length);
    writeId(this.#output, idOf(lastId));
    if (this.#outline.version < VERSION.streamCounters) return;
    writeId(this.#output, this.#firstId);
    writeId(this.#output, idOf(maxDeletedId)).length(BigInt(added));
  }
}

/** Writes the last part of a stream, in place of `ValueWriter.end`. It pauses after each item, so that the caller can take the output. */
export function* writeGroups(
  output: Output,
  version: number,
  groups: Counted<PendingGroup>,
): Generator<unknown, void> {
  output.length(groups.length);
  for (const group of groups) {
    const [, name, lastId, read] = group.row as StreamRow;
    writeId(output.string(name), idOf(lastId));
    if (version >= VERSION.streamCounters) output.length(low(BigInt(read)));
    yield output.length(group.pending.length);
    for (const { id, atMs, count } of group.pending)
      yield output.raw(id).int64(BigInt(atMs)).length(Number(count));
    output.length(group.consumers.length);
    for (const { row, pending } of group.consumers) {
      const [, , consumer, seenMs, activeMs] = row as StreamRow;
      output.string(consumer).int64(BigInt(seenMs));
      if (version >= VERSION.activeTimes) output.int64(BigInt(activeMs));
      yield output.length(pending.length);
      for (const { id } of pending) yield output.raw(id);
    }
  }
}

const writeId = (output: Output, id: bigint): Output => output.length(id >> 64n).length(low(id));

const rawId = (id: bigint): string =>
  Buffer.from(id.toString(16).padStart(32, '0'), 'hex').toString('latin1');
