/** Logs for the features that generated commands do not reach. */
import assert from 'node:assert/strict';
import type { AccessChange } from '#dist/api/access-change.js';
import type { Op } from '#dist/api/ops.js';
import { IMPORT, IMPORTER_STATES } from '#dist/api/redis/import.js';
import type { RedisRequest } from '#dist/api/redis/request.js';
import type { RestorePreparation } from '#dist/api/restore-status.js';
import { passwordSetOf } from '#dist/common/password-hash.js';
import { AWAITING_RESTORE } from '#dist/state/access/access.js';
import { StateBackup } from '#dist/state/backup/backup.js';
import { SERVER, type ManagingCommand } from '#dist/state/commands.js';
import { countsCommand, cursorsCommand } from '#dist/state/redis/commands/pubsub.js';
import { cursorFields, KEEP_CURSORS } from '#dist/state/redis/cursors/stored.js';
import { CHANNEL, PATTERN, SHARD_CHANNEL, SUBSCRIPTIONS_TTL_MS } from '#dist/state/redis/pubsub.js';
import { heldAt } from '../../support/state/backup/backup.ts';
import { Client, open } from '../../support/state/kv.ts';
import { ORIGIN, type RecordedLog } from './log.ts';

type Words = readonly (string | number)[];

const HOUR_MS = 3_600_000;
const MIB = 1024 * 1024;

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

/** Makes the first changes of users and roles. Later batches come from the server, which has all permissions. */
function changeAccess(log: RecordedLog, changes: readonly AccessChange[]): void {
  let version = 0;
  for (const each of changes) {
    change(log, each);
    log.access = { user: SERVER, version: ++version };
  }
}

const manage = (log: RecordedLog, command: ManagingCommand): string =>
  log.append({ ...command, ...(log.access && { access: log.access.version }) }).join();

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
  changeAccess(log, changes);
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
  assert.match(log.batch([request([['function', 'flush']], { origin })])[0] ?? '', /NOPERM/);
}

const versionIn = (reply = ''): number => Number(reply.split(' ')[1]);

function setClockBack(log: RecordedLog): void {
  const move = (hours: number, isAfterDowntime: boolean): string => {
    log.setClock(hours * HOUR_MS, isAfterDowntime);
    expire(log);
    return run(log, 'time; pexpiretime capped; pexpiretime relative; pttl relative; exists relative');
  };
  run(log, ['set', 'relative', 'a', 'px', 5 * HOUR_MS], 'set capped a px 9007199254740991');
  // The move forward only corrects the step back. The same move after the setback is forgotten is downtime.
  for (const isAfterDowntime of [false, true]) {
    move(-10, isAfterDowntime);
    assert.match(move(0, true), /:1/);
  }
  assert.match(move(10, true), /:0/);
  assert.match(run(log, 'pexpiretime capped'), /:9007199254740991/);
  move(0, true);
  log.stampMs += 7 * 24 * HOUR_MS;
  // The session has expired meanwhile, so only the state hash shows the effect.
  log.setClock(10 * HOUR_MS, true);
}

function evictKeys(log: RecordedLog): void {
  const write = (key: string, more?: object) =>
    [`redis/0/${key}`, versionIn(log.batch([put(`redis/0/${key}`, more)])[0])] as const;
  log.batch([{ op: 'lease-grant', ttlMs: HOUR_MS }]);
  for (const evict of ['allkeys-lru', 'volatile-ttl'] as const) {
    const victims = [write('lasting'), write('expiring', { ttlMs: HOUR_MS }), write('leased', { lease: 1 })];
    log.batch([block(repeat(300, "redis.call('rpush', 'l', i)"), ['pexpire', 'l', HOUR_MS])]);
    const rewritten = write('rewritten', { ttlMs: HOUR_MS });
    // The reply to a Redis request has no version.
    const list = ['redis/0/l', rewritten[1] - 1] as const;
    change(log, { action: 'set-quota', prefix: 'redis/', keys: 1, bytes: 10_000, evict });
    expire(log);
    write('rewritten');
    run(log, 'set beyond a; object freq beyond', ['set', 'larger than the quota', '.'.repeat(10_000)]);
    log.append({ command: 'expire', victims: [...victims, rewritten, list] });
    expire(log);
    assert.match(run(log, 'exists expiring l'), /:0/);
    assert.match(run(log, 'exists leased rewritten'), /:2/);
    assert.match(run(log, 'exists lasting'), evict === 'volatile-ttl' ? /:1/ : /:0/);
    run(log, ['eval', "return redis.call('info', 'memory')", 0]);
    change(log, { action: 'remove-quota', prefix: 'redis/' });
  }
}

function scanInScripts(log: RecordedLog): void {
  const scan = (cursor: string, part: string): string =>
    run(log, ['eval', `return redis.call('scan', tonumber(ARGV[1]), 'count', 2)${part}`, 0, cursor]);
  // The position of a short key is its own cursor, and is not stored.
  run(log, ['mset', ...'abcdefg'.split('').flatMap((letter) => [`${letter} long name`, 1])]);
  let cursor = '0';
  for (const first of 'ce') {
    cursor = /\d{14}/.exec(scan(cursor, '[1]'))?.[0] ?? assert.fail('the cursor does not have 14 digits');
    assert.match(scan(cursor, '[2][1]'), new RegExp(`\n${first} `));
  }
  // The cursor of a Redis port is unknown to scripts until its server has stored it.
  const [foreign, unused] = [`${Number(cursor) + 1_000}`, `${Number(cursor) + 2_000}`];
  scan(foreign, '');
  const point = { position: '1102', database: null };
  const fields = cursorFields('', 'latest', [
    [foreign, point],
    [unused, point],
  ]);
  log.batch([request([[KEEP_CURSORS, ...fields]])]);
  assert.match(scan(foreign, '[2][1]'), /\nf /);
  // Each scan has more cursors than a request can store, and together they overfill the pool of unused cursors.
  const scanMany = "for i = 1, 1100 do redis.call('scan', 0, 'match', i .. ' *', 'count', 1) end";
  for (let database = 1; database <= 9; database++)
    log.batch([
      request([repeat(1_100, "redis.call('mset', i .. ' first', '', i .. ' second', '')")], { database }),
      request([['eval', scanMany, 0]], { database }),
    ]);
  assert.match(scan(foreign, '[2][1]'), /\nf /);
  assert.doesNotMatch(scan(unused, '[2][1]'), /\nf /);
}

function countSubscribers(log: RecordedLog): void {
  const report = (server: number, isComplete: boolean, ...topics: string[]): unknown =>
    log.batch([
      request([
        countsCommand(
          server,
          isComplete,
          topics.map((topic) => [topic, 2]),
        ),
      ]),
    ]);
  const inScript = (command: string): string =>
    run(log, ['eval', 'return redis.pcall(unpack(ARGV))', 0, ...command.split(' ')]);
  report(0, true, `${CHANNEL}news`, `${PATTERN}n*`, `${SHARD_CHANNEL}shard`);
  report(0, true, `${CHANNEL}later`);
  report(1, true, `${CHANNEL}news`);
  assert.match(inScript('pubsub numsub news'), /:4/);
  const commands =
    'info; info server cluster; bgsave; pubsub channels; pubsub channels n*; pubsub numpat; pubsub shardchannels; pubsub shardnumsub shard';
  for (const command of commands.split('; ')) inScript(command);

  // Matching these patterns takes more work than the budget allows, and removing them takes several updates.
  const patterns = Array.from({ length: 700 }, (_, i) => `${PATTERN}*${'a'.repeat(1_000)}${i}`);
  report(1, false, ...patterns);
  change(log, { action: 'set-settings', settings: { redisWorkMsBase: 10 } });
  assert.match(run(log, 'publish news a', ['publish', 'a'.repeat(2_000), 'a']), /:0/);
  log.stampMs += SUBSCRIPTIONS_TTL_MS;
  for (let i = 0; i < 3; i++) report(0, i === 1, `${CHANNEL}news`);
  assert.match(inScript('pubsub numpat'), /:0/);
}

function limitMemory(log: RecordedLog): void {
  const allocate = (): string =>
    run(log, ['eval', "return #string.rep(string.rep('a', 1024), 20 * 1024)", 0]);
  change(log, { action: 'set-settings', settings: { redisWorkMsBase: 10_000 } });
  for (const [server, bytes] of [256 * MIB, 16 * MIB].entries())
    log.append({ command: 'note-memory', server, bytes });
  assert.match(allocate(), /^ok \d+ -/);
  change(log, { action: 'set-settings', settings: { redisRequestMemoryBytesMax: 256 * MIB } });
  assert.match(allocate(), /^ok \d+ :/);
  change(log, { action: 'set-settings', settings: { redisRequestMemoryBytesMax: null } });
  log.append({ command: 'note-memory', server: 1, bytes: 0 });
  assert.match(allocate(), /^ok \d+ :/);
  // The settings of the configuration files limit nothing in the state machine.
  change(log, { action: 'set-settings', settings: { keyBytesMax: 1, valueBytesMax: 1, redisIdleMsMax: 1 } });
  assert.match(log.batch([put('plain')])[0] ?? '', /^ok/);
}

function boundReplies(log: RecordedLog): void {
  const read = (session: number, number: number, more: object = {}): string => {
    const ops = [request([['mget', 'large', 'large', 'large']])];
    return log.append({ command: 'batch', session, number, lowest: 1, atomic: false, ops, ...more })[0] ?? '';
  };
  run(log, ['setrange', 'large', 1_000_000, 'a']);
  const [silent, waiting, server] = [2, 3, 4];
  for (let i = 0; i < 3; i++) log.append({ command: 'register' });
  // Three replies fill the large pool.
  for (const number of [1, 2, 3]) assert.match(read(silent, number), /^ok/);
  for (const number of [1, 1]) assert.match(read(waiting, number), /^deferred/);
  assert.match(read(server, 1, { isServer: true }), /^ok/);
  assert.doesNotMatch(read(server, 1, { isServer: true }), /^ok/);
  log.append({ command: 'keep-alive', session: silent, lowest: 2 });
  assert.match(read(waiting, 2), /^ok/);
  assert.match(read(waiting, 3), /^deferred/);
  log.stampMs += 5_000;
  assert.match(read(waiting, 4), /^ok/);
  assert.doesNotMatch(read(silent, 2, { lowest: 2 }), /^ok/);
}

/** These commands have no reply, so the state hashes pin them. */
function noteTokensAndBackups(log: RecordedLog): void {
  for (const topic of ['period', 'garbage', 'verification'] as const)
    for (const [number, text] of [
      [1_000, ''],
      [2_000, 'a text'],
      [0, 'a text'],
    ] as const)
      assert.deepEqual(log.append({ command: 'note-backups', topic, number, text }), ['noted']);
  change(log, { action: 'set-user', user: 'ada', roles: [] });
  log.access = { user: SERVER, version: 1 };
  change(log, { action: 'add-token', user: 'ada', token: 'a', hash: 'aGFzaA==', ttlMs: 0, label: 'mailer' });
  for (const tokens of [['a'], ['unknown', 'a']])
    assert.deepEqual(log.append({ command: 'note-token-use', tokens }), ['noted']);
}

const ENABLE: AccessChange = { action: 'switch', on: true };
const MARKER: AccessChange = {
  action: 'set-role',
  role: AWAITING_RESTORE,
  grants: { read: [], write: [], manage: [] },
};

const administrator = (user: string, token: string): AccessChange[] => [
  { action: 'set-user', user, roles: ['admin'] },
  { action: 'add-token', user, token, hash: 'aGFzaA==', ttlMs: 0 },
];

/** Restores the backup of a cluster with the changes `saved` into one with the changes `own`. The state hashes pin the users. */
function restoreUsers(
  log: RecordedLog,
  own: readonly AccessChange[],
  saved = [...administrator('ada', 'a'), ENABLE],
): void {
  changeAccess(log, own);
  restore(
    log,
    saved.map((each) => ({ op: 'access', change: each })),
  );
}

/** Restores the backup of a cluster that has executed these operations. */
function restore(log: RecordedLog, saved: readonly Op[]): void {
  const source = open();
  new Client(source.machine).batch(0, saved);
  const blocks = new StateBackup(heldAt(source, 0));
  const backup = 'ab'.repeat(16);
  const send = (command: ManagingCommand): void => assert.equal(manage(log, command), 'restoring');
  send({ command: 'restore-begin', backup, attempt: 1, version: 1_000, logTimeMs: 0 });
  let number = 0;
  for (let block = blocks.next(1); block !== null; block = blocks.next(1))
    send({ command: 'restore-block', backup, number: number++, block });
  send({ command: 'restore-end', backup, blocks: number });
}

function replaceData(log: RecordedLog): void {
  const prepare = (step: RestorePreparation['step'], attempt: number): string =>
    manage(log, { command: 'restore-prepare', step, attempt, after: 0, note: `attempt ${attempt}` });
  const library = "#!lua name=earlier\nredis.register_function('earlier', function() return 1 end)";
  log.batch([{ op: 'lease-grant', ttlMs: HOUR_MS }, put('leased', { lease: 1 })]);
  run(log, repeat(300, "redis.call('rpush', 'l', i)"), ['function', 'load', library]);
  change(log, { action: 'set-quota', prefix: 'redis/', keys: 5 });
  changeAccess(log, administrator('grace', 'b'));
  assert.equal(prepare('clear', 5), 'not-empty');
  // The second hold is a late duplicate.
  for (const step of ['hold', 'release', 'hold'] as const) prepare(step, 5);
  assert.match(run(log, 'llen l'), /:300/);
  for (const attempt of [6, 7]) prepare('hold', attempt);
  assert.doesNotMatch(run(log, 'llen l'), /:300/);
  assert.equal(prepare('clear', 6), 'other-restore');
  assert.equal(prepare('clear', 7), 'restoring');
  expire(log);
  restore(log, [
    put('redis/0/restored'),
    ...administrator('ada', 'a').map((each) => ({ op: 'access' as const, change: each })),
  ]);
  assert.match(run(log, 'function list; dbsize; get restored'), /12/);
}

const restores: Scenarios = {
  'the steps of a restore into a cluster that awaits it': (log) =>
    restoreUsers(log, [MARKER, ...administrator('grace', 'b'), ENABLE]),
  'the steps of a restore without users into a cluster that awaits it': (log) =>
    restoreUsers(log, [MARKER, ...administrator('grace', 'b'), ENABLE], []),
  'the steps of a restore into a new cluster with one of its tokens': (log) =>
    restoreUsers(log, [...administrator('grace', 'a'), ENABLE]),
  'the steps of a restore into a new cluster with other tokens': (log) =>
    restoreUsers(log, [...administrator('grace', 'b'), ENABLE]),
  'the steps of a restore into its own emptied cluster': (log) => {
    log.batch([put('plain'), { op: 'delete', key: 'plain', version: 0 }]);
    restoreUsers(log, [...administrator('grace', 'a'), ENABLE]);
  },
  'the steps of a restore that replaces data': replaceData,
};

function expireFields(log: RecordedLog): void {
  const read = (key: string): string =>
    run(log, `hpttl ${key} fields 2 1 2; hpexpiretime ${key} fields 2 1 2; hscan ${key} 0; hlen ${key}`);
  // The large hash has several pages, and every second field expires.
  for (const [key, count] of Object.entries({ small: 4, large: 1_200 })) {
    run(
      log,
      repeat(count, `redis.call('hset', '${key}', i, i)`),
      repeat(count / 2, `redis.call('hpexpire', '${key}', 100, 'fields', 1, 2 * i)`),
      `copy ${key} copy replace; memory usage ${key}; object encoding ${key}`,
    );
    const restore = `return redis.call('restore', 'restored', 0, redis.call('dump', '${key}'), 'replace')`;
    assert.match(run(log, ['eval', restore, 0]), /\+OK/);
    log.stampMs += 100;
    for (const step of [() => undefined, expire]) {
      step(log);
      for (const each of [key, 'copy', 'restored']) assert.match(read(each), new RegExp(`:${count / 2}\r`));
    }
  }
  run(
    log,
    ['hsetex', 'relative', 'px', 5 * HOUR_MS, 'fields', 1, 1, 'a'],
    ['hsetex', 'absolute', 'pxat', ORIGIN.epochMs + 5 * HOUR_MS, 'fields', 2, 1, 'a', 2, 'a'],
    ['hpexpire', 'absolute', 7 * HOUR_MS, 'fields', 1, 2],
  );
  for (const [hours, isAfterDowntime] of [
    [1, true],
    [6, false],
    [16, true],
  ] as const) {
    log.setClock(hours * HOUR_MS, isAfterDowntime);
    for (const key of ['relative', 'absolute']) read(key);
    expire(log);
  }
  assert.match(run(log, 'exists relative absolute'), /:0/);
  // So few fields remain that the expired ones are cut off in whole subtrees.
  const expiring = "redis.call('hsetex', 'cut', 'px', 100, 'fields', 1, i, i)";
  run(log, repeat(6_000, expiring), 'hpersist cut fields 2 1 3000');
  log.stampMs += 100;
  expire(log);
  assert.match(read('cut'), /:2\r/);
}

function applyRules(log: RecordedLog): void {
  const none = { read: [], write: [], manage: [] };
  const password = passwordSetOf('c2FsdA==', ['aGFzaA==', 'b3RoZXI=']);
  const rules = ['~*:own', '%R~read:*', '%W~write:*', '&news.*', '+@all', '-incr', '-object|encoding'];
  const rename = [
    ['get', 'fetch'],
    ['flushdb', ''],
  ] as const;
  const changes: readonly AccessChange[] = [
    { action: 'set-user', user: 'ada', roles: ['redis-acl/ada'], password, rules },
    { action: 'set-role', role: 'renamed', grants: { ...none, write: [''], allow: ['slowlog'], rename } },
    { action: 'set-user', user: 'bob', roles: ['renamed'], password: passwordSetOf('c2FsdA==', 'any') },
    { action: 'set-user', user: 'eve', roles: ['renamed'], isOff: true },
    { action: 'set-user', user: 'root', roles: ['admin'], password },
    ENABLE,
  ];
  changeAccess(log, changes);
  const commands =
    'set a:own 1; set other 1; get read:a; set read:a 1; set write:a 1; get write:a; incr a:own; object encoding a:own; fetch a:own; ' +
    'hgetex read:h fields 1 a; hgetex read:h persist fields 1 a; keys *; scan 0; publish news.a a; publish other a; slowlog get; latency latest; save; flushdb';
  const replies = ['ada', 'bob'].flatMap((user) =>
    commands.split('; ').flatMap((command) =>
      ['pcall', 'acl_check_cmd'].flatMap((call) => {
        const words = ['eval', `return redis.${call}(unpack(ARGV))`, 0, ...command.split(' ')];
        return log.batch([request([words], { origin: { ...ORIGIN, user } })]);
      }),
    ),
  );
  assert.match(replies[0] ?? '', /\+OK/);
  assert.match(replies[2] ?? '', /^ok \d+ -/);
}

function useFurtherDatabases(log: RecordedLog): void {
  const resize = (redisDatabases: number | null): string =>
    log.batch([{ op: 'access', change: { action: 'set-settings', settings: { redisDatabases } } }])[0] ?? '';
  const runIn = (database: number, ...words: Words): string =>
    log.batch([request([words], { database })])[0] ?? '';
  // A key with the prefix of a new database prevents the change, and so does a key in a removed one.
  log.batch([put('redis/20/other')]);
  assert.doesNotMatch(resize(10_000), /^ok/);
  log.batch([{ op: 'delete', key: 'redis/20/other', version: 0 }]);
  assert.match(resize(10_000), /^ok/);
  assert.match(runIn(9_999, 'set', 'a', 1, 'px', HOUR_MS), /\+OK/);
  run(log, 'rpush l a; copy l l db 16; move l 100; move l 10000');
  assert.doesNotMatch(resize(null), /^ok/);
  // The state hashes pin the records of the flushes, of which a database keeps four.
  for (const count of [3, 1, 1, 2, 1, 0]) {
    runIn(100, ...repeat(count, "redis.call('set', i, '')"));
    runIn(100, 'flushdb');
  }
  run(log, 'flushall');
  expire(log);
  assert.match(resize(4), /^ok/);
  assert.doesNotMatch(runIn(100, 'set', 'a', 1), /\+OK/);
}

function limitChanges(log: RecordedLog): void {
  const rewrite = (count: number, value: string): Op =>
    request([repeat(count, `redis.call('set', i, '${value}')`)]);
  log.batch([rewrite(200, 'first')]);
  run(log, repeat(300, "redis.call('zadd', 'z', i, string.rep('m', 300) .. i)"));
  log.append({ command: 'expire', changeBytesMax: 2_000 });
  assert.match(log.batch([rewrite(200, 'refused')])[0] ?? '', /OOM/);
  assert.match(log.batch([rewrite(30, 'admitted'), rewrite(30, 'deferred')])[1] ?? '', /^deferred/);
  const sets = Array.from({ length: 200 }, (_, i) => request([['SET', i, 'plain']]));
  assert.match(log.batch(sets).at(-1) ?? '', /^deferred/);
  run(log, 'zpopmin z; zremrangebyscore z 50 250; del z');
  log.append({ command: 'expire', changeBytesMax: 0 });
  assert.doesNotMatch(log.batch([rewrite(200, 'admitted')])[0] ?? '', /OOM/);
}

function limitCaches(log: RecordedLog): void {
  const write = (): unknown => run(log, repeat(20, "redis.call('append', i, string.rep('a', 1000))"));
  change(log, { action: 'set-quota', prefix: 'redis/', bytes: MIB, evict: 'allkeys-lru', history: false });
  expire(log);
  for (const diskLimit of [10_000, 0]) {
    write();
    log.append({ command: 'expire', diskLimit });
    write();
    log.batch([put('redis/0/put'), put('plain')]);
  }
  // The first change keeps the history off.
  for (const more of [{}, { history: true }])
    change(log, { action: 'set-quota', prefix: 'redis/', keys: 100, ...more });
  const subscribers = {
    redisSubscriberBytesMax: 1,
    redisSubscriberSoftBytesMax: 1,
    redisSubscriberSoftMsMax: 1,
  };
  change(log, {
    action: 'set-settings',
    settings: { ...subscribers, legacyClients: 1, anonymousClients: 1 },
  });
}

function callFunctions(log: RecordedLog): void {
  const library = `#!lua name=counters
    local calls = 0
    local function write() redis.call('incr', 'n') return 1 end
    redis.register_function('count', function() calls = calls + 1 return calls end)
    redis.register_function('write', write)
    redis.register_function{function_name = 'waived', flags = {'allow-oom'}, callback = write}`;
  assert.match(run(log, ['function', 'load', library]), /counters/);
  assert.match(run(log, 'fcall count 0'), /^ok \d+ -/);
  assert.match(run(log, 'fcall write 0; flushall; script flush; fcall write 0'), /:1/);
  for (const result of ['tostring(os.clock())', "redis.call('wait', 1, 0)", "redis.call('waitaof', 0, 0, 0)"])
    assert.match(run(log, ['eval', `return ${result}`, 0]), /^ok \d+ [^-]/);
  change(log, { action: 'set-quota', prefix: 'redis/', bytes: 1 });
  expire(log);
  for (const flags of ['', '#!lua\n', '#!lua flags=allow-oom\n', '#!lua flags=no-writes\n'])
    run(log, ['eval', `${flags}return 1`, 0]);
  assert.match(run(log, ['function', 'load', 'replace', library], 'fcall write 0'), /OOM/);
  assert.match(run(log, 'fcall waived 0; function delete counters'), /\+OK/);
}

function reportImport(log: RecordedLog): void {
  log.batch([block([IMPORT.begin, 'first', 0])]);
  for (const state of ['unknown', ...IMPORTER_STATES])
    log.batch([block([IMPORT.apply, 'first', state, 'a fault']), block([IMPORT.status])]);
  log.batch([block([IMPORT.begin, 'second', 0]), block([IMPORT.apply, 'first', 'working', ''])]);
  log.batch([block([IMPORT.apply, 'second', 'working', '']), block([IMPORT.end, 'second'])]);
}

function changeQuotasIfUnchanged(log: RecordedLog): void {
  const attempt = (change: AccessChange): string => log.batch([{ op: 'access', change }])[0] ?? '';
  for (const action of ['set-quota', 'remove-quota'] as const) {
    const [prefix, keys] = ['redis/', 5];
    const [held, failed] = action === 'set-quota' ? [null, { keys }] : [{ keys }, null];
    const quota = { action, prefix, ...(action === 'set-quota' && { keys }) };
    assert.doesNotMatch(attempt({ ...quota, ifLimits: failed }), /^ok/);
    assert.match(attempt({ ...quota, ifLimits: held }), /^ok/);
  }
}

function dumpForReaders(log: RecordedLog): void {
  run(
    log,
    'set s a; rpush l a 1; sadd e a 1; zadd z 1 a; hset h a 1; hsetex f ex 100 fields 1 a 1; xadd x 1 a 1; xgroup create x g 0',
  );
  for (const redisRdbVersion of [9, 10, 11, 12, 80, null]) {
    change(log, { action: 'set-settings', settings: { redisRdbVersion } });
    for (const key of 'slezhfx') run(log, ['dump', key]);
  }
}

/** An import orders elements and counts read entries as Redis does. */
function replayRedis(log: RecordedLog): void {
  const replayed =
    'sadd e b c a; sadd n 3 1 2; sort e by nosort store l; sort e by none_* alpha desc store m; sunionstore u n e; ' +
    'sort u by nosort store o; xadd x 1 a 1; xadd x 2 a 1; xgroup create x g 0; xgroup create x h 0 entriesread 5; ' +
    'xclaim x g c 0 1-0 time 5 retrycount 1 force justid lastid 1-0; xclaim x g c 0 2-0 time 5 retrycount 2 force justid lastid 2-0';
  log.batch([block([IMPORT.begin, 'first', 0])]);
  const commands = replayed.split('; ').map((text) => text.split(' '));
  log.batch([block([IMPORT.apply, 'first', 'checkpoint'], ...commands), block([IMPORT.end, 'first'])]);
  assert.match(run(log, 'lrange l 0 -1; lrange m 0 -1; lrange o 0 -1; xinfo groups x; llen o'), /:6/);
}

type Scenarios = Readonly<Record<string, (log: RecordedLog) => void>>;

/** By the subject of their test's name. */
export const scenarios: Scenarios = {
  'commands around moves of the clock': moveClock,
  'requests that exceed replicated settings': exhaustBudgets,
  'commands on paged strings, dense HyperLogLogs and trimmed collections': changeLargeValues,
  'commands on long, hidden and leased keys': useManyKeys,
  'writes under quotas, a full disk and alarms': refuseWrites,
  'the requests of a live import': importLive,
  'scripts of a user with denied commands': denyCommands,
  'commands after a clock that was set back': setClockBack,
  'writes under quotas that evict': evictKeys,
  'the SCAN cursors of scripts': scanInScripts,
  'subscription counts, and INFO and PUBSUB in scripts': countSubscribers,
  'requests that exceed the memory of the smallest member': limitMemory,
  'batches whose replies fill their pool': boundReplies,
  'the uses of tokens and the notes of backups': noteTokensAndBackups,
  ...restores,
  'commands on hashes whose fields expire': expireFields,
  'scripts of users with ACL rules, and with allowed and renamed commands': applyRules,
  'commands and flushes in further databases': useFurtherDatabases,
  'requests that change more than the disks can take': limitChanges,
  'writes to a cache that has no history and is short of disk space': limitCaches,
  'functions and scripts, also above maxmemory': callFunctions,
  'the reports of a live import': reportImport,
  'conditional changes of quotas': changeQuotasIfUnchanged,
  'dumps in the format of each Redis': dumpForReaders,
  'the commands that an import replays': replayRedis,
};
