/** Sends commands to Redis and to kvraft, and compares the replies as exactly as each command's contract allows. */
import { option } from '#dist/state/redis/arguments.js';
import { keysOf, rightOf, type Command } from '#dist/state/redis/command.js';
import { differences, relativeTtls, withoutFields } from './differences.ts';
import { rowOf, type Args, type Endpoint, type Step } from './endpoints.ts';
import { isError, isNull, mapScalars, rowsOf, show } from './frames.ts';
import type { Dialect } from '#dist/verification/generators/redis-syntax.js';
import type { Frame } from '#dist/verification/sim/redis/resp-frames.js';

/** An unlisted difference. `kind` stays the same while a sequence is shrunk. */
export class Mismatch extends Error {
  readonly kind: string;

  constructor(kind: string, expected: string, actual: string) {
    let same = 0;
    while (same < expected.length && expected[same] === actual[same]) same++;
    const from = Math.max(0, same - 150);
    super(
      `${kind}\n  Redis:  ${expected.slice(from, same + 200)}\n  kvraft: ${actual.slice(from, same + 200)}`,
    );
    this.kind = kind;
  }
}

function expectSame(kind: string, expected: string, actual: string): void {
  if (expected !== actual) throw new Mismatch(kind, expected, actual);
}

/** A key must not expire during a sequence, because Redis counts an expired key until it finds it. */
const TTL_MS_MIN = 600_000;
const UNORDERED = /^(keys|smembers|sinter|sunion|sdiff|hkeys|hvals|hgetall|function\|list)$/;
/** The replies of these commands contain times. */
const TIMED = /^(time|h?p?ttl|xpending|xinfo\|(stream|consumers))$/;

/** The databases that the generator uses. */
const DATABASES = ['15', '1', '0'];
/** Together, these commands return all that a key contains. The key goes after the name. */
const CONTENTS = [
  'get',
  'hgetall',
  'lrange 0 -1',
  'smembers',
  'zrange 0 -1 withscores',
  'xinfo|stream full count 0',
  'pexpiretime',
].map((line) => line.split(' '));

const readsOf = (key: string): Args[] =>
  CONTENTS.map(([name = '', ...rest]) => [...name.split('|'), key, ...rest]);

/** What the random commands choose from. */
const POPULATIONS: Readonly<Record<string, (key: string, withValues: boolean) => Args>> = {
  randomkey: () => ['keys', '*'],
  srandmember: (key) => ['smembers', key],
  hrandfield: (key, withValues) => [withValues ? 'hgetall' : 'hkeys', key],
  zrandmember: (key, withScores) => ['zrange', key, '0', '-1', ...(withScores ? ['withscores'] : [])],
};

const nameOf = (args: Args): string => rowOf(args)?.name ?? '';
const isScript = (name: string): boolean => /^(eval|fcall)/.test(name);
/** The generator's scripts run these as a command. */
const scriptArgumentsOf = (args: Args): Args => args.slice(3 + Math.max(0, Number(args[2]) || 0));
const has = (args: Args, name: string): boolean => args.some((arg) => option(arg) === name);
const scalarsOf = (frame: Frame): readonly Frame[] =>
  '*%~'.includes(frame.type) ? frame.items.flatMap(scalarsOf) : [frame];

type Pair = readonly [redis: Frame, kvraft: Frame];

export class Comparison {
  /** How often each command has been compared and has succeeded. */
  readonly successes = new Map<string, number>();
  compared = 0;
  readonly #redis: Endpoint;
  readonly #kvraft: Endpoint;
  /** False if kvraft has its own clock. Commands whose effects depend on the time are then left out. */
  readonly #sharesClock: boolean;
  readonly #dialect: Dialect;

  constructor(redis: Endpoint, kvraft: Endpoint, sharesClock: boolean, dialect: Dialect) {
    this.#dialect = dialect;
    this.#redis = redis;
    this.#kvraft = kvraft;
    this.#sharesClock = sharesClock;
  }

  /**
   * Runs the steps, without the commands that cannot be compared. An empty step compares the notifications so far and the contents of
   * the databases. Throws `Mismatch`.
   */
  async run(steps: readonly Step[]): Promise<void> {
    const pipeline: Step[] = [];
    for (const step of steps) {
      const commands = step.filter((args) => this.#canSend(args));
      const [first = []] = commands;
      const special =
        step.length === 0 ? () => this.#compareAll() : commands.length === 1 ? this.#specialFor(first) : null;
      if (special === null) pipeline.push(commands.filter((args) => this.#specialFor(args) === null));
      else {
        await this.#compare(pipeline.splice(0));
        await special();
      }
    }
    await this.#compare(pipeline);
  }

  /** Leaves database 0 selected. */
  async #compareAll(): Promise<void> {
    await this.#compareEvents();
    const lists = await this.#compare(
      DATABASES.map((index) => [['select', index], ['keys', '*'], ['dbsize']]),
    );
    // Only the command for a key's type succeeds.
    const reads = DATABASES.map((index, at) => [
      ['select', index],
      ...(lists[3 * at + 1]?.[0].items ?? []).flatMap(({ text }) => readsOf(text)),
    ]);
    await this.#compare(reads, 'contents: ');
    if (this.#dialect !== 'valkey') return;
    for (const [at, index] of DATABASES.entries()) {
      await this.#compare([[['select', index]]]);
      for (const { text } of lists[3 * at + 1]?.[0].items ?? []) await this.#compareFieldTimes(text);
    }
  }

  async #compareFieldTimes(key: string): Promise<void> {
    const fields = (await this.#ask(['hkeys', key])).items.map(({ text }) => text);
    if (fields.length > 0)
      await this.#compare(
        [[['hpexpiretime', key, 'fields', String(fields.length), ...fields]]],
        'contents: ',
      );
  }

  async #compareEvents(): Promise<void> {
    const [expected, actual] = [await this.#redis.takeEvents(), await this.#kvraft.takeEvents()];
    const lines = (events: string[]): string => events.join(', ').replaceAll('__keyevent@', '');
    expectSame('notifications', lines(expected), lines(actual));
  }

  #canSend(args: Args): boolean {
    const name = nameOf(args);
    if (Object.values(differences).some(({ avoids }) => avoids?.(name, args, this.#dialect))) return false;
    if (isScript(name)) return this.#canSendInScript(scriptArgumentsOf(args));
    if (this.#sharesClock) return !relativeTtls(name, args).some((ms) => ms > 0 && ms < TTL_MS_MIN);
    const isShortIdle = (arg: string, at: number): boolean =>
      (option(args[at - 1]) === 'idle' || (at === 4 && name.endsWith('claim'))) && Number(arg) > 0;
    const usesNow = name === 'xadd' ? args.includes('*') : name.startsWith('x') && args.some(isShortIdle);
    return !usesNow && !relativeTtls(name, args).some((ms) => ms > 0);
  }

  /** A script can change the shape of a reply, so the command in its arguments must need no masks but those for scores. */
  #canSendInScript(args: Args): boolean {
    const name = nameOf(args);
    // See "Later options" among the differences.
    if (name.startsWith('xread') && has(args, 'block')) return false;
    const isMasked = Object.values(differences).some(({ masks }) => masks?.(name, args, this.#dialect));
    const isExact = !UNORDERED.test(name) && !TIMED.test(name) && this.#specialFor(args) === null;
    return this.#canSend(args) && isExact && (!isMasked || /^b?z/.test(name));
  }

  /** Returns the comparison for a command whose reply is not determined, or null. */
  #specialFor(args: Args): (() => Promise<unknown>) | null {
    const name = nameOf(args);
    if (name in POPULATIONS) return () => this.#compareSample(name, args);
    if (name === 'dump') return () => this.#compareDump(args);
    if (name === 'function|dump') return () => this.#compareLibraryDump(args);
    if (name === 'spop') return () => this.#compareRandomPop(args);
    if (name.endsWith('scan')) return () => this.#compareScan(name, args);
    if (name.startsWith('sort') && has(args, 'by')) return () => this.#compareSort(args);
    if (name.includes('lex') || has(args, 'bylex')) return () => this.#compareLexRange(name, args);
    if (/^x(add|trim)$/.test(name) && has(args, 'acked')) return () => this.#compareAckedTrim(name, args);
    if ((name === 'xadd' || name === 'xtrim') && args.includes('~'))
      return () => this.#compareTrim(name, args);
    if (/^geo(radius|search)/.test(name) && (has(args, 'count') || has(args, 'storedist')))
      return () => this.#compareSearch(name, args);
    if (name === 'xreadgroup' && has(args, 'claim')) return () => this.#compareClaim(args);
    if (name === 'xreadgroup' && has(args, 'block')) return () => this.#compareWaitingRead(args);
    return null;
  }

  async #send(given: readonly Step[]): Promise<Pair[]> {
    const steps = given.filter((step) => step.length > 0);
    const expected = await this.#redis.run(steps);
    const actual = await this.#kvraft.run(steps);
    return steps.flat().map((args, at) => {
      this.#count(args, actual[at]);
      return [expected[at] as Frame, actual[at] as Frame];
    });
  }

  #count(args: Args, reply: Frame | undefined): void {
    this.compared++;
    const name = nameOf(args);
    if (!isError(reply) && reply?.text !== 'QUEUED')
      this.successes.set(name, (this.successes.get(name) ?? 0) + 1);
  }

  async #compare(steps: readonly Step[], context = ''): Promise<Pair[]> {
    const pairs = await this.#send(steps);
    for (const [at, args] of steps.flat().entries()) {
      const [expected, actual] = pairs[at] as Pair;
      if (show(expected) === show(actual)) continue;
      expectSame(
        context + (nameOf(args) || 'refusal'),
        this.#canonical(args, expected),
        this.#canonical(args, actual),
      );
    }
    return pairs;
  }

  /** Sends a command to both, and compares only what `describe` returns for a reply that is not an error. */
  async #compareBy(args: Args, describe: (reply: Frame) => string): Promise<Pair> {
    const [pair] = (await this.#send([[args]])) as [Pair];
    const [expected, actual] = pair.map((reply) =>
      isError(reply) ? this.#canonical(args, reply) : describe(reply),
    );
    expectSame(nameOf(args), expected as string, actual as string);
    return pair;
  }

  async #ask(args: Args): Promise<Frame> {
    return (await this.#redis.run([[args]]))[0] as Frame;
  }

  #masked(args: Args, given: Frame): Frame {
    let reply = isScript(nameOf(args)) ? this.#masked(scriptArgumentsOf(args), given) : given;
    for (const { masks } of Object.values(differences))
      reply = (masks?.(nameOf(args), args, this.#dialect) || ((same) => same))(reply);
    return reply;
  }

  #canonical(args: Args, given: Frame): string {
    const name = nameOf(args);
    const reply = this.#masked(args, given);
    if (isError(reply)) return show(reply);
    if (UNORDERED.test(name))
      return (
        reply.type +
        reply.text +
        rowsOf(reply.items, name === 'hgetall' ? 2 : 1)
          .sort()
          .join(' ')
      );
    // TIME has microseconds in Redis.
    if (name === 'time')
      return show(mapScalars(reply, (text, _, at) => (at === 0 && this.#sharesClock ? text : '')));
    return show(TIMED.test(name) && !this.#sharesClock ? withoutTimes(name, reply) : reply);
  }

  /** Random elements must exist, and be distinct unless the count is negative. */
  async #compareSample(name: string, args: Args): Promise<void> {
    const [, reply] = await this.#compareBy(args, shapeOf);
    if (isError(reply) || isNull(reply)) return;
    const size = args.length > 3 ? 2 : 1;
    const rows = (frame: Frame): string[] => rowsOf(scalarsOf(this.#masked(args, frame)), size);
    const all = new Set(rows(await this.#ask(POPULATIONS[name]?.(args[1] ?? '', size === 2) ?? [])));
    const invalid = rows(reply).filter((row) => !(Number(args[2]) < 0 ? all.has(row) : all.delete(row)));
    expectSame(`${name}: missing or repeated elements`, '', invalid.join(' '));
  }

  /** The encodings differ, so each server restores the other's payload. */
  async #compareDump(args: Args): Promise<void> {
    const [expected, actual] = await this.#compareBy(args, shapeOf);
    if (isError(expected) || isNull(expected)) return;
    for (const [endpoint, { text }] of [
      [this.#redis, actual],
      [this.#kvraft, expected],
    ] as const) {
      const [reply] = await endpoint.run([[['restore', 'restored', '0', text, 'replace']]]);
      expectSame('dump: restoring the payload', 'OK', reply?.text ?? '');
    }
    await this.#compare([readsOf('restored')], 'dump: ');
    if (this.#dialect === 'valkey') await this.#compareFieldTimes('restored');
  }

  async #compareLibraryDump(args: Args): Promise<void> {
    const [expected, actual] = await this.#compareBy(args, shapeOf);
    await this.#redis.run([[['function', 'restore', actual.text, 'flush']]]);
    await this.#kvraft.run([[['function', 'restore', expected.text, 'flush']]]);
    await this.#compare([[['function', 'list', 'withcode']]], 'dump: ');
  }

  /** Afterwards, Redis puts its members back and removes those that kvraft chose. */
  async #compareRandomPop(args: Args): Promise<void> {
    const key = args[1] ?? '';
    const pair = await this.#compareBy(args, shapeOf);
    const [expected = [], actual = []] = pair.map((reply) =>
      scalarsOf(reply).flatMap(({ type, text }) => (type === '$' ? text : [])),
    );
    if (actual.length === 0) return;
    await this.#compareEvents();
    const [, removed] = await this.#redis.run([
      [
        ['sadd', key, ...expected],
        ['srem', key, ...actual],
      ],
    ]);
    expectSame('spop: missing or repeated members', String(actual.length), removed?.text ?? '');
    await this.#redis.takeEvents();
  }

  /** A complete iteration must return each element once. */
  async #compareScan(name: string, args: Args): Promise<void> {
    const [first, page] = await this.#compareBy(
      args,
      ({ type, items }) => type + items.map((item) => item.type).join(''),
    );
    if (isError(first)) return;
    const rows = (reply: Frame): string[] =>
      rowsOf(this.#masked(args, reply).items[1]?.items ?? [], /^[hz]/.test(name) ? 2 : 1);
    const expected = rows(await this.#ask([...args, 'count', '1000000']));
    const actual = rows(page);
    for (
      let reply = page;
      reply.items[0]?.text !== '0' && actual.length <= expected.length;
      actual.push(...rows(reply))
    ) {
      [reply] = (await this.#kvraft.run([
        [args.with(name === 'scan' ? 1 : 2, reply.items[0]?.text ?? '')],
      ])) as [Frame];
      if (isError(reply)) throw new Mismatch(name, '', show(reply));
    }
    expectSame(name, expected.sort().join(' '), actual.sort().join(' '));
  }

  /** BY leaves the order open for ties with ALPHA, and for a set that is not sorted. */
  async #compareSort(args: Args): Promise<unknown> {
    const patterns = args.filter((_, at) => option(args[at - 1]) === 'by');
    const isOpen = patterns.every((pattern) => pattern.includes('*'))
      ? has(args, 'alpha')
      : (await this.#ask(['type', args[1] ?? ''])).text === 'set';
    if (!isOpen) return this.#compare([[args]]);
    if (has(args, 'store') || has(args, 'limit')) return;
    return this.#compareBy(args, ({ items }) => rowsOf(items, 1).sort().join(' '));
  }

  /** COUNT leaves the order open for members at the same distance. */
  async #compareSearch(name: string, args: Args): Promise<void> {
    if (has(args, 'count') && !has(args, 'any')) {
      const { items } = await this.#ask([...withoutStore(name, args), 'withdist', 'count', '1000000']);
      if (new Set(items.map((match) => match.items[1]?.text)).size < items.length) return;
    }
    const [[reply]] = (await this.#compare([[args]])) as [Pair];
    if (reply.type !== ':' || !has(args, 'storedist')) return;
    const row = rowOf(args) as Command;
    await this.#compareDistances(keysOf(row, args).find((_, at) => rightOf(row, at) === 'write') ?? '');
  }

  /** Stored distances can differ in their last digits. The key is then deleted, so that later commands see equal data. */
  async #compareDistances(key: string): Promise<void> {
    const members = (await this.#ask(['zrange', key, '0', '-1'])).items.map(({ text }) => text);
    const [pair] = (await this.#send([[['zmscore', key, ...members]]])) as [Pair];
    const [expected = [], actual = []] = pair.map(({ items }) =>
      items.map(({ text }) => Number.parseFloat(text)),
    );
    // Near the antipode, the arcsine magnifies a difference in the last bit.
    const isClose = (at: number): boolean =>
      Math.abs(Number(expected[at]) - Number(actual[at])) <= 1e-10 * Number(expected[at]);
    expectSame('stored distances', '', members.filter((_, at) => !isClose(at)).join(' '));
    if (expected.join() !== actual.join()) await this.#compare([[['del', key]]]);
  }

  /** Such a range is defined only if all scores are equal. */
  async #compareLexRange(name: string, args: Args): Promise<void> {
    const members = await this.#ask([
      'zrange',
      args[name === 'zrangestore' ? 2 : 1] ?? '',
      '0',
      '-1',
      'withscores',
    ]);
    const scores = scalarsOf(members).filter((_, at) => at % 2 === 1);
    if (new Set(scores.map(({ text }) => text)).size <= 1) await this.#compare([[args]]);
  }

  /** A consumer that would wait is not always recorded as seen, so it then reads again without BLOCK. */
  async #compareWaitingRead(args: Args): Promise<void> {
    const [[reply]] = (await this.#compare([[args]])) as [Pair];
    const isBlock = (at: number): boolean => option(args[at]) === 'block' && /^\d+$/.test(args[at + 1] ?? '');
    if (isNull(reply)) await this.#compare([[args.filter((_, at) => !isBlock(at) && !isBlock(at - 1))]]);
  }

  /** CLAIM leaves the order open for entries that were delivered in the same millisecond, so they first get distinct times. */
  async #compareClaim(args: Args): Promise<void> {
    const group = args[args.findLastIndex((arg) => option(arg) === 'group') + 1] ?? '';
    const keys = keysOf(rowOf(args) as Command, args);
    if (new Set(keys).size < keys.length) return;
    for (const key of keys) {
      const { items } = await this.#ask(['xpending', key, group, '-', '+', '100000']);
      const existing = new Set(
        (await this.#ask(['xrange', key, '-', '+'])).items.map((entry) => entry.items[0]?.text),
      );
      const claims = items.flatMap(({ items: [id, owner] }, at) => {
        const idleMs = 1 + ((at * 7_919) % 100_003) * 30;
        const claim = [
          'xclaim',
          key,
          group,
          owner?.text ?? '',
          '0',
          id?.text ?? '',
          'idle',
          String(idleMs),
          'justid',
        ];
        return existing.has(id?.text) ? [claim] : [];
      });
      await this.#compare([claims]);
    }
    await this.#compareWaitingRead(args);
  }

  /** MAXLEN is left out where pending entries can make Redis stop at the end of a node. */
  async #compareAckedTrim(name: string, args: Args): Promise<void> {
    const info = show(await this.#ask(['xinfo', 'stream', args[1] ?? '', 'full', 'count', '1']));
    if (has(args, 'maxlen') && /"pel-count" :"[1-9]/.test(info) && !info.includes('"radix-tree-keys" :"1"'))
      return;
    await (args.includes('~') ? this.#compareTrim(name, args) : this.#compare([[args]]));
  }

  /** `~` may keep more entries than the exact form, but no fewer: after the exact form, both must have the same entries. */
  async #compareTrim(name: string, args: Args): Promise<void> {
    const key = args[1] ?? '';
    await this.#compareEvents();
    const [reply] = await this.#compareBy(args, name === 'xadd' ? show : shapeOf);
    const at = args.findIndex((arg, at) => arg === '~' && /^(maxlen|minid)$/.test(option(args[at - 1])));
    if (isError(reply) || at < 0) return;
    const policy = args.filter((arg) => /^(delref|acked)$/i.test(arg)).slice(0, 1);
    await this.#send([[['xtrim', key, args[at - 1] ?? '', args[at + 1] ?? '', ...policy]]]);
    await this.#compare([[['xlen', key]]]);
    await Promise.all([this.#redis.takeEvents(), this.#kvraft.takeEvents()]);
  }
}

/** The form of a geospatial search that returns its matches. */
function withoutStore(name: string, args: Args): Args {
  const isStore = (arg: string | undefined): boolean => /^store(dist)?$/.test(option(arg));
  if (name === 'geosearchstore') return ['geosearch', ...args.slice(2).filter((arg) => !isStore(arg))];
  return args.filter((arg, at) => !isStore(arg) && !isStore(args[at - 1]));
}

const shapeOf = (reply: Frame): string => show(mapScalars(reply, () => ''));

function withoutTimes(name: string, reply: Frame): Frame {
  if (name.endsWith('ttl')) return mapScalars(reply, (text) => (Number(text) > 0 ? '' : text));
  // The time of a pending entry is the second last item of a list that starts with its id.
  return mapScalars(withoutFields(/^(idle|inactive|seen-time|active-time)$/)(reply), (text, siblings, at) =>
    at === siblings.length - 2 && siblings[at]?.type === ':' && /^\d+-\d+$/.test(siblings[0]?.text ?? '')
      ? ''
      : text,
  );
}
