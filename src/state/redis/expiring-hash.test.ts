import assert from 'node:assert/strict';
import { test } from 'node:test';
import { largeCase, sample } from '#test/support/full.js';
import { heldAt } from '#test/support/state/backup/backup.js';
import { checkSaved, expire, run, setClock } from '#test/support/state/kv.js';
import { EPOCH_MS, Redis, wordsOf, type Parsed } from '#test/support/state/redis/redis.js';
import { parseAnswer, type Send } from '../../api/collections/commands.ts';
import { pairsOf } from '../../api/collections/read.ts';
import { CollectionWriter } from '../../api/collections/write.ts';
import { RdbReader } from '../../api/redis/rdb/file-reader.ts';
import { NO_ORIGIN } from '../../api/redis/request.ts';
import { asText } from '../../base/byte-strings.ts';
import { createPrng } from '../../base/prng.ts';
import { MemoryAccount } from '../../common/memory-account.ts';
import { decodeBlock, encodeBlock } from '../backup/backup-block.ts';
import { StateBackup } from '../backup/backup.ts';
import { StateDump } from '../backup/dump.ts';
import { rawValue, withFieldTimes } from '../format/records.ts';
import { eventsCommand } from './commands/pubsub.ts';
import { warningForVersion, type RdbFormat } from './rdb-encoder.ts';

const KEY = 'redis/0/h';

const call = (redis: Redis, line: string): Parsed => redis.call(...wordsOf(line));

/** Answers outside the log. As behind a read barrier, an expire command comes first if one is due. */
function read(redis: Redis, line: string, at?: number): unknown {
  const { machine } = redis.opened;
  if ((machine.nextDeadlineMs() ?? Infinity) <= redis.nowMs) expire(machine, redis.nowMs);
  const request = { database: 0, resp: 2, commands: [wordsOf(line)], at } as const;
  return parseAnswer(asText(machine.redis.read(request, NO_ORIGIN, redis.nowMs, null).encoded));
}

function eventsOf(redis: Redis): string[] {
  const events: string[] = [];
  redis.send({ commands: [eventsCommand('Eghx')] });
  redis.opened.machine.pubsub.onMessage = ({ channel }) => void events.push(channel.split(':')[1] ?? '');
  return events;
}

const storedLength = ({ opened }: Redis): unknown =>
  JSON.parse(Buffer.from(opened.machine.get(KEY)?.value ?? '{}').toString()).length;

type Model = Map<string, readonly [value: string, atMs: number]>;

test('reads and writes see exactly the live fields, however far the removal is behind, and replicas agree', () => {
  let hiddenSteps = 0;
  for (let seed = 0; seed < sample(8); seed++) {
    const prng = createPrng(seed);
    const options = { expiredKeysMax: 1 + prng.below(4), eagerKeysMax: 1 };
    const [redis, twin] = [new Redis(options), new Redis({ ...options, hasRedisCaches: false })];
    const { machine } = redis.opened;
    const names = [200, 8][seed % 2] as number;
    const model: Model = new Map();
    const both = (line: string): Parsed => {
      twin.nowMs = redis.nowMs;
      const reply = call(redis, line);
      assert.deepEqual(call(twin, line), reply);
      return reply;
    };
    for (let step = 0; step < 40; step++) {
      redis.nowMs += prng.below(prng.chance(0.1) ? 60 : 4);
      const nowMs = EPOCH_MS + redis.nowMs;
      for (const [field, [, atMs]] of model) if (atMs <= nowMs) model.delete(field);
      const count = 1 + prng.below(prng.chance(0.3) ? names : 3);
      const fields = [...new Set(Array.from({ length: count }, () => `f${prng.below(names)}`))];
      const [list, ttlMs] = [`FIELDS ${fields.length} ${fields.join(' ')}`, 1 + prng.below(80)];
      const pairs = fields.map((field) => `${field} ${step}`).join(' ');
      const live = fields.filter((field) => model.has(field));
      const valueOf = (field: string): string => model.get(field)?.[0] ?? '0';
      const writes = [
        () => {
          both(
            `HSETEX h ${prng.chance(0.5) ? `PX ${ttlMs}` : `PXAT ${nowMs + ttlMs}`} FIELDS ${fields.length} ${pairs}`,
          );
          for (const field of fields) model.set(field, [String(step), nowMs + ttlMs]);
        },
        () => {
          assert.deepEqual(
            both(`HPEXPIRE h ${ttlMs} ${list}`),
            fields.map((field) => (model.has(field) ? 1 : -2)),
          );
          for (const field of live) model.set(field, [valueOf(field), nowMs + ttlMs]);
        },
        () => {
          assert.equal(both(`HDEL h ${fields.join(' ')}`), live.length);
          for (const field of live) model.delete(field);
        },
        () => {
          const [field = ''] = fields;
          assert.equal(both(`HINCRBY h ${field} 1`), Number(valueOf(field)) + 1);
          model.set(field, [String(Number(valueOf(field)) + 1), model.get(field)?.[1] ?? Infinity]);
        },
        () => {
          assert.equal(both(`HSET h ${pairs}`), fields.length - live.length);
          for (const field of fields) model.set(field, [String(step), Infinity]);
        },
        () => {
          both(`HPERSIST h ${list}`);
          for (const field of live) model.set(field, [valueOf(field), Infinity]);
        },
        () => ['COPY h g', 'RENAME g h'].map((line) => model.size > 0 && both(line)),
      ];
      writes[prng.chance(0.4) ? 0 : prng.below(writes.length)]?.();
      const ask = (line: string): unknown => {
        if (step % 2 === 0) return both(line);
        twin.nowMs = redis.nowMs;
        read(twin, line);
        return read(redis, line);
      };
      const values = new Map(Array.from(model, ([field, [value]]) => [field, value]));
      const all = (line: string): unknown => new Map(pairsOf(ask(line) as string[]));
      assert.deepEqual([ask('HLEN h'), ask('EXISTS h')], [model.size, Math.min(1, model.size)]);
      assert.deepEqual(all('HGETALL h'), values);
      assert.deepEqual(new Map(pairsOf((ask('HSCAN h 0 COUNT 1000') as string[][])[1] ?? [])), values);
      const drawn = new Set(ask(`HRANDFIELD h ${Math.max(0, model.size - 1)}`) as string[]);
      assert.equal([...drawn].filter((field) => model.has(field)).length, Math.max(0, model.size - 1));
      assert.deepEqual(
        ask(`HPEXPIRETIME h ${list}`),
        fields.map((field) => model.get(field)?.[1] ?? -2).map((atMs) => (atMs === Infinity ? -1 : atMs)),
      );
      if (Number(storedLength(redis)) > model.size) hiddenSteps++;
      assert.equal(twin.opened.machine.stateHash(), machine.stateHash());
      if (step % 20 !== 19) continue;
      checkSaved(redis.opened);
      machine.load();
    }
    redis.nowMs += 100;
    redis.settle();
    checkSaved(redis.opened);
    const permanent = [...model.values()].filter(([, atMs]) => atMs === Infinity);
    assert.equal(storedLength(redis) ?? 0, permanent.length);
    assert.equal(machine.redis.expiringHashesIn(0), 0);
  }
  assert.ok(hiddenSteps > 5);
});

test('fields leave in bounded steps, with events and statistics', () => {
  const redis = new Redis({ expiredKeysMax: 100 });
  const { machine } = redis.opened;
  call(redis, 'HSETEX h PX 10 FIELDS 1000 1000*(f# v)');
  call(redis, 'HSETEX h PX 5000 FIELDS 1 last v');
  const events = eventsOf(redis);
  expire(machine, 1);
  assert.equal(machine.nextDeadlineMs(), 11);
  redis.nowMs = 11;
  assert.deepEqual(read(redis, 'HGETALL h'), ['last', 'v']);
  assert.equal(storedLength(redis), 901);
  redis.settle();
  assert.deepEqual(events.splice(0), new Array(10).fill('hexpired'));
  assert.equal(machine.redis.expiringHashesIn(0), 1);
  redis.nowMs = 5_001;
  redis.settle();
  assert.deepEqual(events, ['hexpired', 'del']);
  const { expired, expiredFields } = machine.redis.keyStatistics;
  assert.deepEqual([expired, expiredFields, machine.keyCount, redis.pageCount], [0, 1_001, 0, 0]);
});

test('one step removes any number of fields if few others remain, from cluster version 7', () => {
  for (const [release, steps] of [
    [6, 2],
    [7, 1],
  ] as const)
    for (const timed of [0, 30]) {
      const redis = new Redis({}, release);
      call(redis, 'HSET h 30*(permanent# v#)');
      for (let part = 0; part < 5; part++)
        call(redis, `HSETEX h PX ${10 + part} FIELDS 1000 1000*(f${part}:# v)`);
      if (timed > 0) call(redis, `HSETEX h PX 5000 FIELDS ${timed} ${timed}*(later# v#)`);
      const events = eventsOf(redis);
      expire(redis.opened.machine, redis.nowMs);
      redis.nowMs = 20;
      const live = read(redis, 'HGETALL h') as string[];
      redis.settle();
      assert.equal(Math.min(events.length, 2), steps);
      assert.deepEqual(new Map(pairsOf(call(redis, 'HGETALL h') as string[])), new Map(pairsOf(live)));
      assert.deepEqual(
        [storedLength(redis), redis.opened.machine.redis.keyStatistics.expiredFields],
        [30 + timed, 5_000],
      );
      assert.ok(redis.pageCount < 150);
      checkSaved(redis.opened);
      redis.nowMs = 6_000;
      expire(redis.opened.machine, redis.nowMs);
      redis.settle();
      assert.deepEqual([storedLength(redis), redis.opened.machine.redis.expiringHashesIn(0)], [30, 0]);
    }
});

test('large expired fields leave in bounded steps, even if few others remain', () => {
  const redis = new Redis();
  call(redis, 'HSET h permanent v');
  for (let part = 0; part < 21; part++)
    call(redis, `HSETEX h PX 10 FIELDS 100 100*(f${part}:# ${'v'.repeat(5_000)})`);
  expire(redis.opened.machine, 20);
  assert.ok((storedLength(redis) as number) > 1_000);
});

test('a hash disappears for all protocols with its last field, even while its record waits for removal', () => {
  const redis = new Redis({ expiredKeysMax: 1, eagerKeysMax: 1 });
  const { machine } = redis.opened;
  for (const key of 'abcdefgh') call(redis, `HSETEX ${key} PX 10 FIELDS 1 f v`);
  call(redis, 'PEXPIREAT a 1800000000005');
  const [events, { version }] = [eventsOf(redis), machine];
  redis.nowMs = 11;
  assert.deepEqual(read(redis, 'KEYS *'), []);
  assert.ok(machine.keyCount > 0);
  assert.deepEqual([machine.get(KEY), machine.get(KEY, { at: version })?.collection], [undefined, 'hash']);
  assert.deepEqual(read(redis, 'HGETALL h', version), ['f', 'v']);
  redis.settle();
  assert.deepEqual([events.filter((event) => event === 'expired').length, events.length], [1, 15]);
  checkSaved(redis.opened);
});

test('a hash that loses its times gets its earlier stored form back, and its size', () => {
  for (const count of [2, 500]) {
    const redis = new Redis();
    const stored = (): Uint8Array =>
      Buffer.from(rawValue(redis.opened.machine.records.stored(KEY) as Uint8Array));
    call(redis, `HSET h ${count}*(f# v)`);
    const [before, usage, pages] = [stored(), call(redis, 'MEMORY USAGE h'), redis.pageCount];
    call(redis, `HEXPIRE h 9 FIELDS ${count} ${count}*(f#)`);
    assert.ok(Number(call(redis, 'MEMORY USAGE h')) > Number(usage));
    call(redis, `HPERSIST h FIELDS ${count} ${count}*(f#)`);
    assert.deepEqual([call(redis, 'MEMORY USAGE h'), redis.pageCount], [usage, pages]);
    if (pages === 0) assert.deepEqual(stored(), before);
  }
});

test('a field that expires after WATCH fails the block once, also before its removal', () => {
  const redis = new Redis();
  call(redis, 'HSET h a 1 b 2');
  call(redis, 'HPEXPIRE h 10 FIELDS 1 a');
  const watch = () => [{ key: KEY, version: redis.opened.machine.version, existed: true }];
  const watched = watch();
  redis.nowMs = 11;
  assert.equal(redis.block(['HSET h c 3'], watched), null);
  assert.deepEqual(redis.block(['HSET h c 3'], watch()), [1]);
});

test('a field that a write has seen as expired stays hidden from reads', () => {
  const redis = new Redis();
  call(redis, 'HSET h a 1 b 2');
  call(redis, 'HPEXPIRE h 10 FIELDS 1 a');
  redis.nowMs = 11;
  assert.equal(call(redis, 'HGET h a'), null);
  // A new leader can confirm a read at an earlier log time.
  const request = { database: 0, resp: 2, commands: [['HGET', 'h', 'a']] } as const;
  assert.equal(redis.opened.machine.redis.read(request, NO_ORIGIN, 10, null).reply, null);
});

test('downtime counts for all fields, and a step of the clock only in a hash with an absolute time', () => {
  const redis = new Redis();
  const { machine } = redis.opened;
  const ttls = (): Parsed => ['h', 'g'].map((key) => call(redis, `HPTTL ${key} FIELDS 2 a b`));
  for (const key of 'hg') call(redis, `HSETEX ${key} PX 9000 FIELDS 2 a 1 b 2`);
  setClock(machine, EPOCH_MS + 1_000, 1, true);
  setClock(machine, EPOCH_MS + 1_500, 1);
  call(redis, `HPEXPIREAT g ${EPOCH_MS + 5_001} FIELDS 1 b`);
  assert.equal(String(ttls()), '8000,8000,8000,3500');
  setClock(machine, EPOCH_MS + 5_000, 1);
  assert.equal(String(ttls()), '8000,8000,4500,-2');
  setClock(machine, EPOCH_MS, 1);
  assert.deepEqual(call(redis, 'HKEYS g'), ['a'], 'the clock is not set back over a hidden field');
  redis.settle();
  checkSaved(redis.opened);
});

test('imported fields expire only after the import, and keep expiring during the next', () => {
  const redis = new Redis();
  redis.block(['import|begin a 0']);
  const imported = [
    'HSETEX h PXAT 5 FIELDS 2 past 1 renewed 2',
    `HPEXPIREAT h ${EPOCH_MS + 9_000} FIELDS 1 renewed`,
  ];
  redis.block(['import|apply a', 'HSET h other 3', ...imported]);
  redis.nowMs = 2_000;
  redis.settle();
  assert.equal(read(redis, 'HLEN h'), 3);
  redis.block(['import|end a']);
  assert.equal(read(redis, 'HLEN h'), 2);
  while ((redis.block(['import|begin b 1']) as Parsed[])[0] === null);
  assert.deepEqual(read(redis, 'HPEXPIRETIME h FIELDS 1 renewed'), [EPOCH_MS + 9_000]);
  redis.nowMs = 9_000;
  assert.deepEqual(read(redis, 'HKEYS h'), ['other']);
  checkSaved(redis.opened);
});

/** A backup at log time 100. Of the hash, one field is permanent, 300 have expired, and 300 expire at 2,001 and at 5,001. */
function backup(): { source: Redis; blocks: Uint8Array[] } {
  const source = new Redis();
  call(source, 'HSET h permanent v');
  for (const ms of [10, 2_000, 5_000]) call(source, `HSETEX h PX ${ms} FIELDS 300 300*(${ms}:# v)`);
  for (const ms of [10, 2_000]) call(source, `HSETEX whole:${ms} PX ${ms} FIELDS 300 300*(# v)`);
  const state = new StateBackup(heldAt(source.opened, 100));
  return { source, blocks: [state.next(Infinity) as Uint8Array] };
}

/** Restores it at the wall-clock time of log time 3,000 in the source. */
function restore([block]: Uint8Array[]): { target: Redis; status: string } {
  const target = new Redis();
  const { machine } = target.opened;
  const id = { backup: 'ab'.repeat(16) };
  setClock(machine, EPOCH_MS + 2_999, 1);
  run(
    machine,
    { command: 'restore-begin', ...id, attempt: 1, version: 99, logTimeMs: 100, takenAtMs: EPOCH_MS + 100 },
    1,
  );
  const { status } = run(
    machine,
    { command: 'restore-block', ...id, number: 0, block: block as Uint8Array },
    1,
  );
  run(machine, { command: 'restore-end', ...id, blocks: 1 }, 1);
  return { target, status };
}

test('restored fields expire at the same moment', () => {
  const { target } = restore(backup().blocks);
  assert.deepEqual([read(target, 'KEYS *'), read(target, 'HLEN h')], [['h'], 301]);
  assert.deepEqual(read(target, 'HPEXPIRETIME h FIELDS 2 5000:7 permanent'), [EPOCH_MS + 5_001, -1]);
  target.nowMs = 2_002;
  target.settle();
  assert.equal(storedLength(target), 1);
  checkSaved(target.opened);
});

test('a forged summary in a backup is refused or repaired, and stops no server', () => {
  const entries = decodeBlock(backup().blocks[0] as Uint8Array) ?? [];
  const forged = (times: Parameters<typeof withFieldTimes>[1]): Uint8Array[] => [
    encodeBlock(
      entries.map(([key, value]) => [key, key === `k${KEY}` ? withFieldTimes(value, times) : value]),
    ),
  ];
  assert.equal(restore(forged({ shiftMs: NaN })).status, 'malformed');
  const { target } = restore(forged({ firstMs: -1e9, shiftMs: 0 }));
  assert.ok(target.settle() < 10);
  checkSaved(target.opened);
});

test('a dump has the live fields, in the format of its origin, and only a chosen version drops their times', () => {
  const { source } = backup();
  const dump = (format: RdbFormat, stampMs = 2_500): string => {
    const state = new StateDump(
      heldAt(source.opened, stampMs),
      stampMs,
      0,
      format,
      new MemoryAccount(Infinity),
    );
    const chunks: Buffer[] = [];
    for (let chunk; (chunk = state.next()) !== null;) chunks.push(chunk);
    const file = Buffer.concat(chunks);
    const rows = new RdbReader().push(file).flatMap((item) => (item.kind === 'key' ? item.rows : []));
    const timed = rows.filter((row) => row[2] === String(EPOCH_MS + 5_001));
    const warning = warningForVersion(state.totals.rdbVersion, state.totals.neededRdbVersion, format);
    return `${file.toString('latin1', 0, 9)} ${rows.length} ${timed.length} ${warning}`;
  };
  assert.match(dump({}), /^VALKEY080 301 300 .*only Valkey 9/);
  assert.match(dump({ originVersion: '9' }), /^VALKEY080 301 300 .*only Valkey 9/);
  assert.equal(dump({ originVersion: '12' }), 'REDIS0012 301 300 null');
  assert.match(dump({ rdbVersion: '11' }), /^REDIS0011 301 0 .*become permanent$/);
  assert.equal(dump({ originVersion: '12' }, 6_000), 'REDIS0009 1 0 null');
});

test('a copy in parts survives the expiry of all fields that it has written so far', async () => {
  const redis = new Redis();
  const send: Send = async (_, commands) =>
    parseAnswer(asText(redis.send({ commands, watched: [] }).value as Buffer)) as [];
  for (const [name, last] of [
    ['h', ['b', '2']],
    ['gone', ['b', '2', '5']],
  ] as const) {
    const writer = new CollectionWriter(send, { database: 0, name }, 'hash');
    await writer.add([['a', '1', String(EPOCH_MS + redis.nowMs + 5)]]);
    redis.nowMs += 10;
    assert.equal(await writer.finishWith([last], () => null, false), true);
  }
  assert.deepEqual([call(redis, 'KEYS *'), call(redis, 'HGETALL h')], [['h'], ['b', '2']]);
});

test('the work of a read does not grow with the expired fields that wait for removal', largeCase, (t) => {
  const redis = new Redis({ expiredKeysMax: 1 });
  redis.send({ commands: [wordsOf('HSETEX h PX 10 FIELDS 50000 50000*(f# v)')] });
  call(redis, 'HSET h a 1 b 2');
  redis.nowMs = 11;
  read(redis, 'PING');
  redis.flushPages();
  const reads = t.mock.method(redis.opened.storage, 'get');
  for (const line of ['HLEN h', 'HGETALL h', 'HRANDFIELD h', 'HGET h f7', 'DUMP h']) {
    reads.mock.resetCalls();
    read(redis, line);
    assert.ok(reads.mock.callCount() < 150, `${line}: ${reads.mock.callCount()}`);
  }
});
