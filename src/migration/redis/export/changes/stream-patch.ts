/**
 * The Redis commands that turn one version of a stream into another, with its consumer groups.
 *
 * An entry can stay pending after its deletion, but XCLAIM accepts only existing entries. Deletions therefore come last, and a pending
 * entry that Redis never had is added as a placeholder first.
 */
import { encodeText, Reader } from '../../../../api/redis/encoding.ts';
import type { Commands } from '../../../../api/collections/commands.ts';
import { formatId, ID_MIN, idOfKey, type StreamId } from '../../../../state/redis/stream-id.ts';
import { prefixOf, Stream, type Delivery, type Group } from '../../../../state/redis/stream.ts';
import { variadic } from './patches.ts';
import { mapDiff, type Versions } from './tree-diff.ts';

const TREE = { entries: 0, groups: 1, consumers: 2, pending: 3 } as const;
const PREFIX_BYTES = prefixOf({ number: 0 }).length;

/** A consumer's name or an encoded id, within a group that still exists. */
type Member = readonly [group: Group, member: string];

type Claim = readonly [group: Group, delivery: Delivery];

export class StreamPatch {
  readonly #key: string;
  readonly #versions: Versions;
  readonly #before: Stream;
  readonly #after: Stream;
  readonly #added: readonly StreamId[];
  readonly #removed: readonly StreamId[];
  readonly #groups: { readonly written: readonly Group[]; readonly removed: readonly string[] };
  readonly #claims: readonly Claim[];
  readonly #acknowledged: readonly Member[];
  readonly #placeholders: ReadonlySet<StreamId>;

  constructor(key: string, versions: Versions) {
    this.#key = key;
    this.#versions = versions;
    const before = (this.#before = new Stream(versions.before));
    const after = (this.#after = new Stream(versions.after));
    const entries = mapDiff(versions, TREE.entries);
    this.#added = entries.written.map(([id]) => idOfKey(id));
    this.#removed = entries.removed.map(idOfKey);
    const { written, removed } = mapDiff(versions, TREE.groups);
    this.#groups = { written: written.map(([name]) => after.group(name) as Group), removed };
    const pending = this.#memberDiff(TREE.pending);
    this.#claims = pending.written.map(([group, id]) => [
      group,
      after.delivery(group, idOfKey(id)) as Delivery,
    ]);
    this.#acknowledged = pending.removed;
    const isMissing = (id: StreamId): boolean =>
      after.entry(id, true).fields === null && before.entry(id, true).fields === null;
    this.#placeholders = new Set(this.#claims.map(([, { id }]) => id).filter(isMissing));
  }

  /** For a key that does not exist. The placeholders are gone before the real entries arrive, so their ids do not matter. */
  create(): Commands {
    const key = this.#key;
    const isEarly = ([, { id }]: Claim): boolean => this.#placeholders.has(id);
    return [
      ['XGROUP', 'CREATE', key, '', '0', 'MKSTREAM'],
      ['XGROUP', 'DESTROY', key, ''],
      ...this.#createGroups(),
      ...this.#add([...this.#placeholders]),
      ...this.#claim(this.#claims.filter(isEarly)),
      ['XTRIM', key, 'MAXLEN', '0'],
      ['XSETID', key, '0-0'],
      ...this.#add(this.#added),
      ...this.#claim(this.#claims.filter((claim) => !isEarly(claim))),
      ...this.#updateConsumers(),
      ...this.#setIds(),
    ];
  }

  /** Returns null if no commands can make the change, because the stream was replaced or its ids were set back. */
  update(): Commands | null {
    const [key, before, after] = [this.#key, this.#before, this.#after];
    const added = [...this.#added, ...this.#placeholders];
    const removed = [...this.#removed, ...this.#placeholders];
    const firstId = after.idAt(0);
    const deleted = after.length === 0 ? [] : removed.filter((id) => id > firstId);
    if (after.lastId < before.lastId || added.some((id) => id <= before.lastId || id > after.lastId))
      return null;
    // XSETID cannot reset the highest deleted id to zero.
    if (after.maxDeletedId === ID_MIN && (before.maxDeletedId > ID_MIN || deleted.length > 0)) return null;
    return [
      ...this.#groups.removed.map((name) => ['XGROUP', 'DESTROY', key, name]),
      ...this.#createGroups(),
      ...this.#add(added),
      ...this.#acknowledged.map(([{ name }, id]) => ['XACK', key, name, formatId(idOfKey(id))]),
      ...this.#claim(this.#claims),
      ...this.#updateConsumers(),
      ...variadic(['XDEL', key], deleted.map(formatId)),
      ...(removed.length > deleted.length ? [['XTRIM', key, 'MAXLEN', String(after.length)]] : []),
      ...this.#setIds(),
    ];
  }

  #add(ids: readonly StreamId[]): Commands {
    return ids
      .toSorted()
      .map((id) => ['XADD', this.#key, formatId(id)].concat(this.#after.entry(id).fields ?? ['', '']));
  }

  #createGroups(): Commands {
    return this.#groups.written
      .filter(({ name }) => this.#before.group(name) === undefined)
      .map(({ name }) => ['XGROUP', 'CREATE', this.#key, name, '0']);
  }

  #claim(claims: readonly Claim[]): Commands {
    return claims.map(([{ name }, { id, consumer, atMs, count }]) => {
      const options = ['TIME', String(atMs), 'RETRYCOUNT', String(count), 'FORCE', 'JUSTID'];
      return ['XCLAIM', this.#key, name, consumer, '0', formatId(id)].concat(options);
    });
  }

  #updateConsumers(): Commands {
    const { written, removed } = this.#memberDiff(TREE.consumers);
    return [
      ...written.map(([{ name }, consumer]) => ['XGROUP', 'CREATECONSUMER', this.#key, name, consumer]),
      ...removed.map(([{ name }, consumer]) => ['XGROUP', 'DELCONSUMER', this.#key, name, consumer]),
    ];
  }

  /** The stream comes first, because newer servers limit a group's count to that of its stream. */
  #setIds(): Commands {
    const { lastId, entriesAdded, maxDeletedId } = this.#after;
    const counters = ['ENTRIESADDED', String(entriesAdded), 'MAXDELETEDID', formatId(maxDeletedId)];
    return [
      ['XSETID', this.#key, formatId(lastId), ...counters],
      ...this.#groups.written.map(({ name, lastId, entriesRead }) =>
        ['XGROUP', 'SETID', this.#key, name, formatId(lastId)].concat('ENTRIESREAD', String(entriesRead)),
      ),
    ];
  }

  /** Compares a tree whose keys start with a group's number. Groups are matched by name, because a recreated one has a new number. */
  #memberDiff(treeIndex: number): Record<'written' | 'removed', Member[]> {
    const streams = { before: this.#before, after: this.#after };
    const names: Partial<Record<keyof typeof streams, Map<string, string>>> = {};
    const { written, removed } = mapDiff(this.#versions, treeIndex, (key, side) => {
      names[side] ??= new Map(
        streams[side].groups().map((group) => [prefixOf(group), encodeText(group.name)]),
      );
      return (names[side].get(key.slice(0, PREFIX_BYTES)) as string) + encodeText(key.slice(PREFIX_BYTES));
    });
    const decode = (key: string): Member[] => {
      const reader = new Reader(key);
      const group = this.#after.group(reader.text());
      return group === undefined ? [] : [[group, reader.text()]];
    };
    return { written: written.flatMap(([key]) => decode(key)), removed: removed.flatMap(decode) };
  }
}
