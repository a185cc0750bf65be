/**
 * Runs the commands of docs/recovery.md and docs/primary-backup.md with users and TLS on. Each section with shell
 * blocks needs an entry in `scenarios`, which causes the accident and calls `runBlock` once for each block.
 */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { commandIn } from '../../support/command.ts';
import { restorable } from '../../support/continuous-backup.ts';
import { plantBug, POISON, supervise, untilStopped } from '../../support/faults/fatal-requests.ts';
import { platforms } from '../../support/platforms.ts';
import { blocksOf, readDocument } from '../../support/printed-session.ts';
import { executableOf, until, type ProcessCluster } from '../../support/processes.ts';
import { withoutBullMq } from '../../support/queue-application.ts';
import { root } from '../../support/root.ts';
import { asAdmin, connectSecurely, startSecure } from '../../support/secure-cluster.ts';

interface Stage {
  readonly cluster: ProcessCluster;
  /** Runs the section's next block, and returns its output. `examples` maps example values in it to the real ones. */
  readonly runBlock: (examples?: Readonly<Record<string, string>>) => Promise<string>;
}

/** The cluster starts with the key `users/ada`. Afterwards it must be whole, have that key, and require authentication. */
interface Scenario {
  /** Selects the primary-backup engine. */
  readonly monitors?: number;
  readonly usesBullMq?: true;
  readonly play: (stage: Stage) => Promise<void>;
}

const scenarios: Readonly<Record<string, Scenario>> = {
  'Keys were deleted by mistake': {
    async play({ cluster, runBlock }) {
      await run(cluster, 'kvraft backup monday.kvb');
      await using db = await connectSecurely(cluster, 0);
      const before = await db.get('users/ada');
      await db.delete('users/ada');
      await db.put('users/new', 'newer');
      await runBlock({ 4711: String(before?.version) });
      assert.equal((await db.get('users/ada'))?.string(), 'Ada');
      await db.delete('users/ada');
      await runBlock();
      assert.equal((await db.get('users/new'))?.string(), 'newer');
    },
  },
  'A database was flushed': {
    usesBullMq: true,
    async play({ cluster, runBlock }) {
      const stored = await backUpContinuously(cluster);
      const redis = (command: string) => run(cluster, `kvraft redis ${command}`);
      await using mail = new MailApplication(cluster);
      await redis('MSET sess:a old sess:b old');
      await mail.add('old');
      const { version } = await cluster.converged();
      await redis('FLUSHALL');
      assert.match(await runBlock(), /FLUSHALL by ada[^]*would create/);
      await runBlock();

      await redis('FLUSHALL');
      await redis('SET sess:b new');
      await mail.add('new');
      await mail.work('new');
      await stored();
      await run(cluster, 'kvraft compact --yes');
      assert.match(await runBlock(), /from the cluster's backup/);
      assert.match(await redis('MGET sess:a sess:b'), /old[^]*new/);
      await Promise.all([runBlock(), mail.add('during')]);
      await run(cluster, 'node requeue.mjs');
      await mail.work('during', 'new', 'old');

      assert.match(await runBlock({ 4711: String(version) }), new RegExp(` ${version} +ada +FLUSHALL`));
      assert.match(await redis('--db 8 HGET bull:mail:1 name'), /old/);
    },
  },
  'A server is lost': {
    async play({ cluster, runBlock }) {
      await cluster.kill('SIGKILL', 2);
      cluster.wipe('server-2');
      await cluster.leader();
      await runBlock();
    },
  },
  'A monitor is lost': {
    monitors: 3,
    async play({ cluster, runBlock }) {
      await cluster.monitors.kill(2);
      cluster.wipe('monitor-2');
      await cluster.monitors.inSync();
      await runBlock();
      await until('the monitor has the views', async () => (await cluster.monitors.status(2))?.inSync);
    },
  },
  'A request crashes the servers': {
    async play({ cluster, runBlock }) {
      plantBug(cluster, 'heap');
      for (const id of cluster.ids) cluster.configure(id, { auditLog: { file: `audit-${id}.log` } });
      await cluster.kill('SIGTERM', ...cluster.ids);
      using _ = supervise(cluster);
      await cluster.settled({ ids: cluster.ids });
      const tokens = await createTokens(cluster);
      const { folder: cwd } = cluster;
      // The value makes it a sliced command.
      const request = [
        'XADD',
        'jobs\u001b[2J',
        `${POISON.padStart(20, '0')}-1`,
        ...Array(12).fill('x'.repeat(120_000)),
      ];
      const pids = (): string => cluster.ids.map((id) => cluster.pid(id)).join();
      const before = pids();
      using client = commandIn({ cwd, env: asAdmin }, 'redis', '--timeout', '2m', ...request);
      await until('the request has crashed a server', async () => pids() !== before, 90_000);
      client.process.kill('SIGKILL');
      await untilStopped(cluster);
      const named = /request \d+:1:1 \(xadd, key "redis\/0\/jobs\\x1b\[2J", user "ada"\)/;
      const login = ['--servers', `127.0.0.1:${cluster.address(0).ClientPort}`, '--ca', cluster.ca];
      const statusWith = async (KVRAFT_TOKEN: string): Promise<string> => {
        const { stdout, stderr } = await commandIn(
          { cwd, env: { KVRAFT_TOKEN } },
          'status',
          ...login,
        ).ended();
        return stdout + stderr;
      };
      assert.match(await statusWith(tokens.admin), named);
      const hidden = await statusWith(tokens.guest);
      assert.match(hidden, /\[fatal-request\]/);
      assert.doesNotMatch(hidden, /xadd|jobs|ada/);
      assert.match(await runBlock(), named);
      const audit = cluster.ids.map((id) => readFileSync(join(cwd, `audit-${id}.log`), 'utf8')).join('');
      const actions = audit.match(/(?<="action":")(skip-entry|rebuild)(?=")/g) ?? [];
      assert.deepEqual(actions.toSorted(), ['rebuild', 'rebuild', 'skip-entry']);
    },
  },
  'A majority is lost': {
    async play({ cluster, runBlock }) {
      await cluster.kill('SIGKILL', 1, 2);
      cluster.wipe('server-1');
      assert.match(await runBlock(), /are lost[^]*Type "recover"[^]*Recovered server 0/);
      await runBlock();
    },
  },
  'The primary and the backup are lost': {
    monitors: 3,
    async play({ cluster, runBlock }) {
      await cluster.kill('SIGKILL', 0, 1);
      cluster.wipe('server-0');
      await until('the view service waits', async () => Boolean((await cluster.monitors.service())?.waiting));
      await runBlock();
      await cluster.monitors.kill(0, 1, 2);
      await runBlock();
      await until('server 2 is the primary', async () => (await cluster.status(2))?.role === 'primary');
      await runBlock();
    },
  },
  'All servers are lost': {
    async play({ cluster, runBlock }) {
      const stored = await backUpContinuously(cluster);
      await cluster.kill('SIGKILL', 0, 1, 2);
      cluster.wipe('server-0', 'server-1', 'server-2');
      await runBlock();
      await cluster.leader();
      await runBlock(IN_DIRECTORY);
      await stored();
    },
  },
};

interface BullMq {
  readonly Queue: new (
    name: string,
    options: object,
  ) => { add(name: string, data: object, options: object): Promise<unknown>; close(): Promise<void> };
  readonly Worker: new (
    name: string,
    run: (job: { name: string }) => Promise<unknown>,
    options: object,
  ) => { close(): Promise<void> };
}

/** A queue whose jobs mostly have generated IDs. It also saves the manual's script, with what that imports. */
class MailApplication {
  static readonly #KINDS = [{}, {}, { priority: 1 }, { delay: 100 }];
  readonly #library = createRequire(join(platforms, 'package.json'))('bullmq') as BullMq;
  readonly #options: object;
  readonly #queue: InstanceType<BullMq['Queue']>;
  readonly #processed: string[] = [];
  #worker: InstanceType<BullMq['Worker']> | undefined;

  constructor(cluster: ProcessCluster) {
    const [port] = cluster.ports('RedisPort');
    const login = { username: asAdmin.KVRAFT_USER, password: asAdmin.KVRAFT_PASSWORD };
    const connection = { host: '127.0.0.1', port, tls: { ca: readFileSync(cluster.ca, 'utf8') }, ...login };
    this.#options = { connection };
    this.#queue = new this.#library.Queue('mail', this.#options);
    symlinkSync(join(platforms, 'node_modules'), join(cluster.folder, 'node_modules'));
    writeFileSync(
      join(cluster.folder, 'connection.mjs'),
      `export const connection = ${JSON.stringify(connection)};`,
    );
    writeFileSync(join(cluster.folder, 'requeue.mjs'), blocksOf(manual, 'js')[0] ?? '');
  }

  /** Adds a job of each kind, and one with an ID of its own. */
  async add(name: string): Promise<void> {
    for (const options of [...MailApplication.#KINDS, { jobId: name }])
      await this.#queue.add(name, {}, options);
  }

  /** Leaves a worker running, and waits until it has run each job with these names exactly once. */
  async work(...names: string[]): Promise<void> {
    this.#worker ??= new this.#library.Worker(
      'mail',
      async ({ name }) => this.#processed.push(name),
      this.#options,
    );
    const expected = names.flatMap((name) => Array<string>(MailApplication.#KINDS.length + 1).fill(name));
    await until('the jobs have run', async () => this.#processed.length >= expected.length);
    assert.deepEqual(this.#processed.toSorted(), expected);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#worker?.close(), this.#queue.close()]);
  }
}

async function createTokens(cluster: ProcessCluster): Promise<{ admin: string; guest: string }> {
  await using db = await connectSecurely(cluster, 0);
  await db.access.setUser('guest', { roles: [] });
  return {
    admin: (await db.access.createToken('ada')).token,
    guest: (await db.access.createToken('guest')).token,
  };
}

const IN_DIRECTORY = { 'ssh://10.0.0.20/var/lib/kvraft-backups/': 'archive' };

/** Starts a backup as a user with only the backup permission. Returns a function that waits until it has caught up. */
async function backUpContinuously(cluster: ProcessCluster): Promise<() => Promise<unknown>> {
  const env = { KVRAFT_USER: 'backup', KVRAFT_PASSWORD: 'the password for backups' };
  await run(cluster, 'kvraft role set backup --backup');
  await using db = await connectSecurely(cluster, 0);
  await db.access.setUser(env.KVRAFT_USER, { roles: ['backup'], password: env.KVRAFT_PASSWORD });
  const location = join(cluster.folder, 'archive');
  mkdirSync(location);
  cluster.adopt(commandIn({ cwd: cluster.folder, env }, 'backup', '--continuous', location));
  const stored = async () => restorable(location, (await cluster.converged()).version);
  await stored();
  return stored;
}

/** The commands of these sections need a service manager. packaging/kubernetes.slow.test.ts recovers a pod. */
const NOT_RUN = ['In Kubernetes'];

const manual = ['recovery.md', 'primary-backup.md'].map(readDocument).join('\n');

const sections = new Map(
  manual
    .split(/^## /m)
    .map((text) => [text.slice(0, text.indexOf('\n')), blocksOf(text, 'sh')] as const)
    .filter(([, blocks]) => blocks.length > 0),
);

/** Starts a server or a monitor, or runs any other command to its end in a terminal. */
async function run(cluster: ProcessCluster, line: string): Promise<string> {
  const [, name, id, ...options] = line.split(' ');
  if (name === 'server') cluster.startWith(Number(id), ...options);
  if (name === 'monitor') cluster.monitors.startWith(Number(id), ...options);
  if (name === 'server' || name === 'monitor') return '';
  const { folder: cwd } = cluster;
  const env = { ...process.env, ...asAdmin, HOME: cwd, PATH: `${cwd}/bin:${process.env['PATH']}` };
  const running = promisify(execFile)('script', ['-qec', line, '/dev/null'], { cwd, env, timeout: 120_000 });
  if (name === 'recover') running.child.stdin?.write('recover\n');
  return (await running).stdout;
}

function installCommand(directory: string): void {
  mkdirSync(directory);
  const script = `#!/bin/sh\nexec "${process.execPath}" "${executableOf(root)}" "$@"\n`;
  writeFileSync(join(directory, 'kvraft'), script, { mode: 0o755 });
}

test('every section with commands has a scenario', () => {
  assert.deepEqual([...sections.keys()].sort(), [...Object.keys(scenarios), ...NOT_RUN].sort());
  assert.doesNotMatch(manual, /^ +```/m, 'an indented block would not be run');
});

for (const [heading, { monitors = 0, usesBullMq, play }] of Object.entries(scenarios)) {
  const skip =
    (process.platform !== 'linux' && 'needs script from util-linux') ||
    (usesBullMq === true && withoutBullMq);
  test(heading, { skip }, async () => {
    await using cluster = await startSecure({ monitors, ports: usesBullMq ? ['RedisPort'] : [] });
    installCommand(join(cluster.folder, 'bin'));
    await run(cluster, 'kvraft put users/ada Ada');
    await cluster.settled();

    const blocks = [...(sections.get(heading) ?? [])];
    const runBlock: Stage['runBlock'] = async (examples = {}) => {
      let block = blocks.shift() ?? assert.fail('the section has no further block');
      for (const [example, value] of Object.entries(examples)) block = block.replaceAll(example, value);
      let output = '';
      for (const line of block.trim().split('\n')) output += await run(cluster, line);
      return output;
    };
    await play({ cluster, runBlock });
    assert.deepEqual(blocks, [], 'all blocks have run');

    await cluster.settled({ ids: cluster.ids });
    await using db = await connectSecurely(cluster, 1);
    assert.equal((await db.get('users/ada'))?.string(), 'Ada');
    await db.put('users/grace', 'Grace');
    assert.equal((await db.access.list()).isOn, true);
  });
}
