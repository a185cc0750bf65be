/** Logs for the features of release 4 that generated commands do not reach. */
import assert from 'node:assert/strict';
import type { AccessChange } from '#dist/api/access-change.js';
import type { Op } from '#dist/api/ops.js';
import { IMPORT } from '#dist/api/redis/import.js';
import type { RedisRequest } from '#dist/api/redis/request.js';
import { SERVER } from '#dist/state/commands.js';
import { cursorsCommand } from '#dist/state/redis/commands/pubsub.js';
import { ORIGIN, type RecordedLog } from './log.ts';

type Words = readonly (string | number)[];

const HOUR_MS = 3_600_000;

const request = (commands: readonly Words[], more: Partial<RedisRequest> = {}): Op => ({
  op: 'redis',
  request: {
    database: 0,
    resp: 2,
    origin: ORIGIN,
    commands: commands.map((words) => words.map(String)),
    ...more,
  },
});

const block = (...commands: Words[]): Op => request(commands, { watched: [] });

/** Runs each command in its own entry. Commands in a string are separated by semicolons. Returns the last reply. */
function run(log: RecordedLog, ...commands: (string | Words)[]): string {
  const all = commands.flatMap((each) =>
    typeof each === 'string' ? each.split('; ').map((text) => text.split(' ')) : [each],
  );
  return all.map((words) => log.batch([request([words])])[0]).at(-1) ?? '';
}

const change = (log: RecordedLog, change: AccessChange): void =>
  assert.match(log.batch([{ op: 'access', change }])[0] ?? '', /^ok/);

/** Runs enough expire commands to finish the removals of these logs. */
function expire(log: RecordedLog): void {
  for (let i = 0; i < 8; i++) {
    log.stampMs += 20;
    log.append({ command: 'expire' });
  }
}

/** Runs a Lua statement for each `i` from 1 to `count`, which keeps the log small. */
const repeat = (count: number, statement: string): Words => [
  'eval',
  `for i = 1, ${count} do ${statement} end`,
  0,
];

const put = (key: string, more: object = {}): Op => ({
  ...{ op: 'set', key, value: Buffer.from('12'), flags: 0, ttlMs: 0, when: 'always' },
  ...more,
});

function moveClock(log: RecordedLog): void {
  const read =
    'time; pttl relative; pttl absolute; pexpiretime relative; pexpiretime absolute; pttl put; xadd x * a 1; dbsize';
  run(
    log,
    ['set', 'relative', 'a', 'px', 5 * HOUR_MS],
    ['set', 'absolute', 'a', 'pxat', ORIGIN.epochMs + 5 * HOUR_MS],
  );
  log.batch([put('redis/0/put', { ttlMs: 5 * HOUR_MS }), put('plain', { ttlMs: 5 * HOUR_MS })]);
  for (const [hours, isAfterDowntime] of [
    [1, true],
    [2, false],
    [1, false],
    [6, false],
    [12, true],
  ] as const) {
    log.setClock(hours * HOUR_MS, isAfterDowntime);
    run(log, read);
    expire(log);
  }
}

/** The work that an endless loop is charged shows the budget that its request has earned. */
function exhaustBudgets(log: RecordedLog): void {
  change(log, {
    action: 'set-settings',
    settings: { redisWorkMsBase: 10, redisReplyBytesMax: 2 ** 20, redisScriptBytesMax: 2 ** 20 },
  });
  const numbers = Array.from({ length: 2_200 }, (_, i) => i);
  run(
    log,
    ['rpush', 'l', ...numbers],
    ['mset', ...numbers.flatMap((i) => [i, ''])],
    ['set', 'large', '.'.repeat(5_000)],
  );
  // Each of these earns one kind of credit so often that a change by one unit gives the loop more iterations.
  const earners: readonly (readonly Words[])[] = [
    [],
    numbers.map(() => ['dbsize']),
    [['exists', ...numbers.map(() => 'none')]],
    [['exists', ...numbers]],
    [['get', 'large']],
    [['lrange', 'l', 0, -1]],
  ];
  for (const commands of earners) {
    const [reply = ''] = log.batch([
      block(...commands, ['eval', "while true do redis.call('get', 'none') end", 0]),
    ]);
    assert.match(reply, /exceeds the work/);
  }
  change(log, { action: 'set-settings', settings: { redisWorkMsBase: null } });
  assert.match(run(log, ['eval', "return #string.rep('a', 2 ^ 21)", 0]), /script exceeds/);
  assert.match(run(log, 'setrange wide 600000 a; mget wide wide'), /reply exceeds/);
  run(log, 'exists large; type large; pttl large; strlen large; del large');
}

function changeLargeValues(log: RecordedLog): void {
  run(
    log,
    ['set', 's', 'abc'.repeat(2_700)],
    ['append', 's', '.'.repeat(92)],
    'append s a; setrange s 4095 across; setrange s 40000 end; setbit s 99999 1; bitfield s incrby u16 32760 7',
    'getrange s 4090 4110; bitcount s; bitpos s 1 9000; strlen s; object encoding s; copy s t; rename t u',
    'bitop xor v s u; pexpire s 100000; dump s; get s; getset u small; del s',
    repeat(30, "local t = {} for j = 1, 100 do t[j] = i * 100 + j end redis.call('pfadd', 'p', unpack(t))"),
    'pfcount p; pfadd q a b; pfmerge q p; pfadd q c; pfcount p q; strlen q',
    repeat(90, "local t = {} for j = 1, 100 do t[j] = i * j end redis.call('rpush', 'l', unpack(t))"),
    repeat(600, "redis.call('zadd', 'z', i, i) redis.call('xadd', 'x', i, 'a', i)"),
    'sort l limit 0 900 store sorted; zunionstore union 2 z z; copy l m; ltrim l 4500 -200; ltrim m 0 0',
    'zremrangebyrank z 100 500; xtrim x maxlen 50; memory usage l; memory usage z; del l',
  );
  expire(log);
  run(log, 'lrange m 0 -1; zrange z 0 -1; xrange x - +');
}

function useManyKeys(log: RecordedLog): void {
  const long = (bytes: number): string => 'k'.repeat(bytes);
  run(
    log,
    ['set', long(8_192), 'a', 'px', 50],
    ['hset', long(2_000), 'a', 1],
    ['rename', long(2_000), long(4_000)],
  );
  run(
    log,
    ['set', long(8_300), 'a'],
    ['publish', long(9_216), 'a'],
    ['publish', long(9_217), 'a'],
    'keys k*',
  );
  run(
    log,
    repeat(2_500, "redis.call('set', i, '')"),
    'randomkey; randomkey; randomkey; randomkey; randomkey',
  );
  // The flush hides the keys, and the expire commands remove them.
  run(log, 'flushdb; set a 1; keys *; scan 0; randomkey; dbsize');
  expire(log);
  log.batch([{ op: 'lease-grant', ttlMs: HOUR_MS }, put('redis/0/leased', { lease: 1, flags: 7 })]);
  run(log, 'copy leased copied; rename leased renamed; move renamed 1');
  log.batch([{ op: 'lease-revoke', lease: 1 }]);
  assert.match(run(log, 'exists copied'), /:0/);
  log.batch([request([['incr', 'a']], { tag: 'tag' }), request([cursorsCommand(['1', 'a'])])]);
}

function refuseWrites(log: RecordedLog): void {
  const write = (): void => {
    run(log, 'set new a; rpush l a; lpop l; pexpire l 100000; lmove l l left right; sadd e a; del e');
    for (const flags of ['', '#!lua\n', '#!lua flags=allow-oom\n'])
      run(log, ['eval', `${flags}redis.call('lpop', 'l') return redis.call('rpush', 'l', 'a', 'b')`, 0]);
    log.batch([put('redis/0/put'), block(['lpop', 'l'], ['set', 'other', 'a'])]);
  };
  run(log, repeat(200, "redis.call('rpush', 'l', '')"), 'memory usage l');
  change(log, { action: 'set-quota', prefix: 'redis/', bytes: 100 });
  expire(log);
  write();
  change(log, { action: 'remove-quota', prefix: 'redis/' });
  for (const isNearlyFull of [true, false]) {
    log.append({ command: 'expire', isNearlyFull });
    write();
  }
  for (const type of ['NOSPACE', 'CORRUPT'] as const)
    for (const on of [true, false]) {
      change(log, { action: 'set-alarm', type, member: 1, on });
      write();
    }
}

function importLive(log: RecordedLog): void {
  const apply = (token: string, ...commands: Words[]): unknown =>
    log.batch([block([IMPORT.apply, token, `checkpoint ${log.number}`], ...commands)]);
  log.batch([block([IMPORT.begin, 'first', 0])]);
  apply('first', ['set', 'overdue', 1, 'pxat', 1_000], ['set', 'later', 1, 'pxat', ORIGIN.epochMs + HOUR_MS]);
  apply('first', ['incr', 'overdue'], ['lpush', 'overdue', 'a']);
  assert.match(run(log, 'get overdue; pexpiretime later; set a 1'), /READONLY/);
  log.batch([block([IMPORT.begin, 'second', 0])]);
  for (const token of ['first', 'second']) apply(token, ['incr', 'overdue']);
  log.batch([block([IMPORT.end, 'second']), block([IMPORT.status]), block([IMPORT.begin, 'third', 0])]);
  run(log, 'get overdue; pexpiretime later; set a 1');
  for (let i = 0; i < 2; i++) log.batch([block([IMPORT.begin, 'third', 1])]);
  log.setClock(2 * HOUR_MS, false);
  run(log, 'exists later');
}

function denyCommands(log: RecordedLog): void {
  const grants = { read: [], write: ['redis/0/own'], manage: [], deny: ['incr', 'object|encoding'] };
  const password = { salt: 'c2FsdA==', hash: 'aGFzaA==', cost: [2, 1, 1] } as const;
  const changes: readonly AccessChange[] = [
    { action: 'set-role', role: 'own', grants },
    { action: 'set-user', user: 'ada', roles: ['own'] },
    { action: 'set-user', user: 'root', roles: ['admin'], password },
    { action: 'switch', on: true },
  ];
  for (const [at, each] of changes.entries()) {
    change(log, each);
    log.access = { user: SERVER, version: at + 1 };
  }
  const origin = { ...ORIGIN, user: 'ada' };
  const commands =
    'set own 1; set other 1; incr own; object encoding own; get; flushdb; publish news a; ping; unknown';
  for (const words of commands.split('; ').map((text) => text.split(' ')))
    for (const call of ['pcall', 'acl_check_cmd']) {
      const [reply = ''] = log.batch([
        request([['eval', `return redis.${call}(unpack(ARGV))`, 0, ...words]], { origin }),
      ]);
      assert.match(reply, /^ok/);
    }
}

/** By the subject of their test's name. */
export const scenarios: Readonly<Record<string, (log: RecordedLog) => void>> = {
  'commands around moves of the clock': moveClock,
  'requests that exceed replicated settings': exhaustBudgets,
  'commands on paged strings, dense HyperLogLogs and trimmed collections': changeLargeValues,
  'commands on long, hidden and leased keys': useManyKeys,
  'writes under quotas, a full disk and alarms': refuseWrites,
  'the requests of a live import': importLive,
  'scripts of a user with denied commands': denyCommands,
};
