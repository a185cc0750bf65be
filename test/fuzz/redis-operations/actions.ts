/** What operators do to a server. A seed chooses the configuration, the data and the order, but every run has every action. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { copyFileSync, readFileSync, rmSync, statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import type { Prng } from '#dist/base/prng.js';
import { until } from '../../support/processes.ts';
import { PATIENCE_MS } from '../../support/redis-service.ts';
import { configure, pick, shuffled } from './choices.ts';
import type { Pair } from './pair.ts';
import type { Configuration, Side } from './side.ts';

const DATABASES = 16;
/** The start of the year 2200, in seconds. */
const FUTURE = 7258118400;

/** The signals that operators and supervisors send. SIGQUIT would write a core file. */
const SIGNALS = [
  'SIGHUP',
  'SIGINT',
  'SIGKILL',
  'SIGPIPE',
  'SIGTERM',
  'SIGUSR1',
  'SIGUSR2',
  'SIGWINCH',
] as const;

/** Runs the actions on one pair of servers, which have the same data before each. */
class Operator {
  readonly #pair: Pair;
  readonly #prng: Prng;
  readonly #configuration: Configuration;
  readonly #dump: string;

  constructor(pair: Pair, prng: Prng, directives: Readonly<Record<string, string | number>>) {
    this.#pair = pair;
    this.#prng = prng;
    this.#dump = pick(prng, ['dump.rdb', 'data.rdb', 'redis-6379.db']);
    this.#configuration = configure(prng, { dbfilename: this.#dump, ...directives });
  }

  /** Starts both servers, and follows kvraft's advice to load Redis's files. If one still fails, both start again without data. */
  async start(subject: string): Promise<void> {
    const pair = this.#pair;
    const started = await pair.both((side) => side.start(this.#configuration));
    const [advice, choice] = /(--use-data) (\S+) +loads/.exec(pair.kvraft.server.log)?.slice(1) ?? [];
    if (started[0] && !started[1] && advice !== undefined) {
      pair.record('question', subject, ['none', advice]);
      started[1] = await pair.kvraft.start(this.#configuration, advice, choice!);
    }
    pair.record('start', subject, started);
    if (!started.includes(false)) return void (await pair.compare('data', subject, (side) => side.data()));
    await pair.both((side) => side.erase());
    const again = await pair.both((side) => side.start(this.#configuration));
    assert.deepEqual(again, [true, true], pair.kvraft.server.log);
  }

  /** Writes random keys to the first and the last of these databases, and to one more. */
  async write(databases = DATABASES): Promise<void> {
    const prng = this.#prng;
    for (const database of [0, prng.below(databases), databases - 1]) {
      const commands = [
        `SET string ${prng.uint32()}${pick(prng, ['', ` EXAT ${FUTURE}`])}`,
        `RPUSH list ${prng.uint32()}`,
        pick(prng, [`HSET hash field ${prng.uint32()}`, 'DEL hash']),
      ];
      await this.#pair.both((side) => side.ask(`SELECT ${database}`, ...commands));
    }
  }

  /** Gives both servers the same keys and the same snapshot, and then further writes. */
  async prepare(): Promise<void> {
    await this.#pair.both((side) => side.ask('FLUSHALL'));
    await this.write();
    await this.#save();
    await this.write();
  }

  async backUp(command: string): Promise<void> {
    await this.#compareInfo('unsaved');
    await this.#pair.compare('reply', command.toLowerCase(), (side) => side.ask(command));
    await this.#pair.both((side) => side.settle());
    await this.#compareInfo('saved');
    await this.#compareFiles(command);
  }

  async rewrite(): Promise<void> {
    const pair = this.#pair;
    await pair.both((side) => side.settle());
    await pair.compare('reply', 'bgrewriteaof', (side) => side.ask('BGREWRITEAOF'));
    await pair.both((side) => side.settle());
    for (const field of ['aof_enabled', 'aof_rewrites', 'aof_last_bgrewrite_status'])
      await pair.compare('INFO', field, (side) => side.info(field));
    await pair.compare('files', 'append-only', ({ files }) => files);
  }

  async abandon(): Promise<void> {
    await this.#pair.both((side) => side.ask('SHUTDOWN NOSAVE'));
    await this.#pair.both(({ server }) => until('the server has exited', async () => server.exit));
  }

  async download(): Promise<void> {
    await this.#pair.compare('snapshot', '--rdb', async (side) => {
      const file = join(side.home, 'download.rdb');
      return (await side.cli('--rdb', file)) && side.dataIn(file);
    });
  }

  /** Waits for the snapshot that a `save` rule causes. */
  async awaitRule(): Promise<void> {
    const { valkey } = this.#pair;
    const isSaved = async (): Promise<boolean> => (await valkey.info('rdb_changes_since_last_save')) === '0';
    await until('Valkey has saved', isSaved, PATIENCE_MS);
    await this.#pair.compareEventually('snapshot', 'save-rule', (side) =>
      side.dataIn(side.pathOf(this.#dump)),
    );
  }

  /** Does what may end the servers, and starts them again if it does. */
  async interrupt(subject: string, act: (side: Side) => unknown): Promise<void> {
    const pair = this.#pair;
    await pair.both(act);
    await pair.both((side) => side.isServing());
    if (!(await pair.valkey.isServing()))
      await until('Valkey has exited', async () => pair.valkey.server.exit);
    const isSame = await pair.compareEventually('exit', subject, ({ server }) => server.exit);
    if (isSame && pair.valkey.server.exit === null) return;
    await pair.both(({ server }) => server.stop());
    if (isSame) await this.#compareFiles(subject);
    else await pair.both((side) => side.erase());
    await this.start(subject);
  }

  /** Copies the snapshot, lets clients go on, and changes the file while the servers are stopped. */
  async tamper(
    subject: string,
    meanwhile: () => Promise<unknown>,
    change: (dump: string, backup: string) => void,
  ): Promise<void> {
    const pair = this.#pair;
    const backupOf = (side: Side): string => join(side.home, 'backup.rdb');
    await this.#save();
    await pair.both((side) => copyFileSync(side.pathOf(this.#dump), backupOf(side)));
    await meanwhile();
    await pair.both(({ server }) => server.stop());
    await pair.both((side) => change(side.pathOf(this.#dump), backupOf(side)));
    await this.start(subject);
  }

  async #save(): Promise<void> {
    await this.#pair.both((side) => side.settle());
    assert.deepEqual(await this.#pair.both((side) => side.ask('SAVE')), ['+OK', '+OK']);
  }

  async #compareFiles(subject: string): Promise<void> {
    await this.#pair.compare('files', subject, ({ files }) => files);
    await this.#pair.compare('snapshot', subject, (side) => side.dataIn(side.pathOf(this.#dump)));
  }

  async #compareInfo(state: string): Promise<void> {
    for (const field of ['loading', 'role', 'aof_enabled', 'rdb_last_bgsave_status'])
      await this.#pair.compare('INFO', field, (side) => side.info(field));
    await this.#pair.compare('INFO', `${state}-changes`, async (side) =>
      Math.sign(Number(await side.info('rdb_changes_since_last_save'))),
    );
  }
}

/** Runs actions in a random order on a server that keeps its data in snapshots. */
async function operate(
  pair: Pair,
  prng: Prng,
  actionsOf: (operator: Operator) => readonly (() => Promise<void>)[],
): Promise<void> {
  const operator = new Operator(pair, prng, { save: '3600 1', 'repl-diskless-sync-delay': 0 });
  await operator.start('first');
  for (const action of shuffled(prng, actionsOf(operator))) {
    await operator.prepare();
    await action();
  }
}

export const sendSignals = (pair: Pair, prng: Prng): Promise<void> =>
  operate(pair, prng, (operator) =>
    SIGNALS.map((signal) => () => operator.interrupt(signal, ({ server }) => server.signal(signal))),
  );

export const saveAndShutDown = (pair: Pair, prng: Prng): Promise<void> =>
  operate(pair, prng, (operator) => [
    ...['SAVE', 'BGSAVE'].map((command) => () => operator.backUp(command)),
    () => operator.download(),
    ...['SHUTDOWN', 'SHUTDOWN NOSAVE'].map(
      (command) => () => operator.interrupt(command.replace(' ', '-'), (side) => side.ask(command)),
    ),
  ]);

export const changeFiles = (pair: Pair, prng: Prng): Promise<void> =>
  operate(pair, prng, (operator) => {
    const restore = (dump: string, backup: string): void => copyFileSync(backup, dump);
    const flush = (): Promise<unknown> => pair.both((side) => side.ask('FLUSHALL'));
    const write = (): Promise<void> => operator.write();
    return [
      () => operator.tamper('restore-after-flush', flush, restore),
      () => operator.tamper('restore-after-save', () => write().then(() => operator.backUp('SAVE')), restore),
      () => operator.tamper('restore-after-nosave', () => write().then(() => operator.abandon()), restore),
      () => operator.tamper('deleted-snapshot', write, (dump) => rmSync(dump)),
      () =>
        operator.tamper('truncated-snapshot', write, (dump) => truncateSync(dump, statSync(dump).size >> 1)),
    ];
  });

/** Directives whose effect a client can see, on a server with an append-only file. */
export async function applyDirectives(pair: Pair, prng: Prng): Promise<void> {
  const databases = DATABASES + 1 + prng.below(1_024);
  const directives = {
    ...{ databases, save: '1 1', appendonly: 'yes', timeout: 1_000 + prng.below(1_000) },
    ...{
      maxmemory: `${1 + prng.below(4)}gb`,
      'maxmemory-policy': pick(prng, ['allkeys-lru', 'volatile-ttl']),
    },
    ...{ maxclients: 100 + prng.below(100), 'notify-keyspace-events': pick(prng, ['Ex', 'KA']) },
    ...{
      'tcp-keepalive': prng.below(600),
      'tcp-backlog': 1_024 + prng.below(1_024),
      hz: 1 + prng.below(100),
    },
    ...{ 'tracking-table-max-keys': prng.below(1_000), 'commandlog-slow-execution-max-len': prng.below(100) },
    ...{ pidfile: 'redis.pid' },
    'client-output-buffer-limit': `replica 0 0 0 pubsub ${1 + prng.below(256)}mb 1mb 60`,
  };
  const operator = new Operator(pair, prng, directives);
  await operator.start('first');
  for (const name of [...Object.keys(directives), 'dbfilename'])
    await pair.compare('directive', name, (side) => side.parameter(name));
  await pair.compare(
    'files',
    'pidfile',
    async (side) => readFileSync(side.pathOf('redis.pid'), 'utf8') === `${await side.info('process_id')}\n`,
  );
  await operator.write();
  await operator.awaitRule();
  await operator.rewrite();
  await operator.write(databases);
  for (const index of [databases - 1, databases])
    await pair.compare('reply', 'select', (side) => side.ask(`SELECT ${index}`));
  await pair.compare('data', 'databases', (side) => side.data());
  await pair.both(({ server }) => server.stop('SIGKILL'));
  await operator.start('append-only');
}

const hashOf = (password: string): string => createHash('sha256').update(password).digest('hex');

/** Logs in as each user with each password, and tries what a rule can allow. */
async function compareUsers(
  pair: Pair,
  subject: string,
  users: Readonly<Record<string, string>>,
  passwords: readonly string[],
): Promise<void> {
  const lines = Object.entries(users).map(([name, rules]) => `user ${name} ${rules}`);
  const started = await pair.both((side) =>
    side.start({ lines: [], flags: [], users: ['user default off', ...lines] }),
  );
  assert.ok(started[0], pair.valkey.server.log);
  const commands = [
    'GET app:1',
    'SET app:1 a',
    'SET app:1:lock a',
    'GET other',
    'PUBLISH news a',
    'LATENCY LATEST',
  ];
  if (pair.record('start', subject, started))
    for (const user of Object.keys(users))
      for (const password of passwords)
        await pair.compare('login', subject, async (side) => [
          ...[user, password],
          ...(await side.askAll(['AUTH', user, password], ...commands)).map(
            (reply) => /^-\w+/.exec(reply)?.[0] ?? 'ok',
          ),
        ]);
  await pair.both((side) => side.erase());
}

export async function applyUsers(pair: Pair, prng: Prng): Promise<void> {
  const [first, second] = [`a${prng.uint32()}`, `b${prng.uint32()}`];
  const quoted = pick(prng, [`"${first}"`, `'${first}'`, `a"${first}"`]);
  await compareUsers(pair, 'quotes', { app: `on >${quoted} ~* &* +@all` }, [quoted, first]);
  const keys = pick(prng, ['~app:*', '%R~app:*']);
  const users = {
    hashed: `on #${hashOf(first)} ${keys} &n* +@all -@admin`,
    rotating: `on >${first} >${second} ~* resetchannels +@read +latency`,
    open: `on nopass ${keys} +get +set`,
  };
  await compareUsers(pair, 'passwords', users, [first, second]);
  const patterns = pick(prng, ['~app:?', '~*:lock', '~app:[0-9] &n?ws']);
  await compareUsers(pair, 'patterns', { app: `on >${first} ${patterns} +@all` }, [first]);
}
