import assert from 'node:assert/strict';
import { chmodSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, afterEach, before, beforeEach, describe, test } from 'node:test';
import { connect, type Client } from '#dist/client/index.js';
import { kvraftIn, Program } from '../../support/command.ts';
import { createProject } from '../../support/pages.ts';
import { root } from '../../support/root.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';

/** The program in examples/recipes with this title. */
const recipe = (title: string): string =>
  readFileSync(join(root, 'examples', 'recipes', `${title.toLowerCase().replaceAll(' ', '-')}.mjs`), 'utf8');

describe('the recipes', () => {
  let cluster: ProcessCluster;
  let db: Client;
  let project: string;
  before(async () => {
    project = createProject();
    cluster = await ProcessCluster.create(3);
    cluster.startAll();
    await cluster.leader();
    db = await connect({ servers: servers() });
  });
  after(async () => {
    await db.close();
    await cluster[Symbol.asyncDispose]();
    rmSync(project, { recursive: true, force: true });
  });

  // Killing the leader while another server is still restarting would cause an outage instead of a failover.
  beforeEach(() => cluster.up());

  /** The started programs, which run until they are killed. */
  const running: Program[] = [];
  afterEach(() => {
    for (const program of running.splice(0)) program[Symbol.dispose]();
  });

  const servers = (): string => cluster.servers.map(({ ClientPort }) => `localhost:${ClientPort}`).join();

  /** Starts a recipe, with its ports replaced by those of the test. */
  const start = (title: string, port = 0, adapt = (program: string): string => program): Program => {
    const program = recipe(title);
    const file = join(project, `${title}-${port}.mjs`);
    const text = program.replace('localhost:8000', servers()).replace('listen(3000)', `listen(${port})`);
    writeFileSync(file, adapt(text));
    const started = new Program(file, []);
    running.push(started);
    return started;
  };

  /** Kills the leader, waits for the next one, and brings the killed server back. */
  const replaceLeader = async (): Promise<void> => {
    const leader = await cluster.leader();
    await cluster.kill('SIGKILL', leader);
    await cluster.leader();
    cluster.start(leader);
  };

  /** Sends a request to a web server, retrying until it listens. */
  const ask = (port: number, path: string, cookie = ''): Promise<Response> =>
    until('the web server answers', () =>
      fetch(`http://127.0.0.1:${port}${path}`, { headers: { cookie } }).catch(() => null),
    );

  test('sessions are shared by all web servers, and survive a failover', async () => {
    const [one = 0, other = 0] = await freePorts(2);
    start('Web sessions', one);
    start('Web sessions', other);
    const login = await ask(one, '/login');
    const [cookie = ''] = login.headers.getSetCookie();
    assert.equal(await login.text(), 'welcome\n');
    await replaceLeader();
    assert.equal(await (await ask(other, '/', cookie)).text(), 'hello Ada\n');
    assert.equal((await ask(other, '/')).status, 401);
    assert.equal(await (await ask(other, '/logout', cookie)).text(), 'goodbye\n');
    assert.equal((await ask(one, '/', cookie)).status, 401);
  });

  test('the job runs once a minute, even when a worker or the leader is killed', async () => {
    // Shorten the minute to a second.
    const machine = (id: number): Program =>
      start('Scheduled job', id, (text) => text.replaceAll('60_000', '1_000'));
    const minutes = async (): Promise<number[]> =>
      [...((await db.get('reports'))?.string() ?? '').matchAll(/^minute (\d+), made by .+$/gm)].map(
        ([, minute]) => Number(minute),
      );
    const more = async (): Promise<void> => {
      const { length } = await minutes();
      await until('the job has run twice more', async () => (await minutes()).length >= length + 2);
    };
    const first = machine(1);
    machine(2);
    machine(3);
    await more();
    await replaceLeader();
    await more();
    first.process.kill('SIGKILL');
    await more();
    const done = await minutes();
    assert.deepEqual(
      done,
      [...new Set(done)].sort((a, b) => a - b),
      'the job ran once for each minute, in order',
    );
  });

  test('the rate limiter counts over all web servers, and lets requests through in an outage', async () => {
    const [unchanged = 0, ...ports] = await freePorts(3);
    start('Rate limiter', unchanged);
    // These must count every request, however long it takes.
    for (const port of ports) start('Rate limiter', port, (text) => text.replace('2_000', '60_000'));
    const statuses = async (count: number): Promise<number[]> =>
      Promise.all(
        Array.from({ length: count }, async (_, at) => (await ask(ports[at % 2] ?? 0, '/')).status),
      );
    const before = await statuses(60);
    await replaceLeader();
    const answers = [...before, ...(await statuses(60))];
    assert.equal(answers.filter((status) => status === 200).length, 100);
    assert.equal(answers.filter((status) => status === 429).length, 20);
    await until(
      'the third web server rejects requests',
      async () => (await ask(unchanged, '/')).status === 429,
    );
    await cluster.kill('SIGKILL', ...cluster.ids);
    assert.equal((await ask(unchanged, '/')).status, 200);
    cluster.startAll();
    await cluster.leader();
  });

  test('services see changed settings, including changes during a failover', async () => {
    const service = start('Dynamic configuration');
    const shows = (color: string): Promise<unknown> =>
      until(`the color is ${color}`, async () => service.stdout.endsWith(`the color is ${color}\n`));
    await shows('blue');
    const command = /^\/\/ npx kvraft (.+)$/m.exec(recipe('Dynamic configuration'))?.[1] ?? '';
    const { code } = await kvraftIn({ cwd: cluster.folder }, ...command.split(' '));
    assert.equal(code, 0);
    await shows('green');
    await Promise.all([replaceLeader(), db.put('settings/color', 'red')]);
    await shows('red');
  });

  test('the counter returns each number once', async () => {
    const [result] = await Promise.all([start('Unique sequence numbers').ended(), replaceLeader()]);
    assert.equal(result.stdout, '10 different numbers\n', result.stderr);
    assert.equal((await db.get('orders/last'))?.string(), '10');
  });

  test('one worker wins the election, and campaigns again after losing leadership', async () => {
    const title = 'Leader election';
    const leads = (program: Program, times: number): Promise<unknown> =>
      until(
        `the worker has been elected ${times} times`,
        async () => program.stdout.match(/^elected$/gm)?.length === times,
      );
    const first = start(title, 1);
    await leads(first, 1);
    await replaceLeader();
    // Deleting the key ends the leadership.
    await db.delete('workers/leader');
    await leads(first, 2);
    assert.match(first.stdout, /^elected\nno longer the leader\nelected\n$/);
    const second = start(title, 2);
    first.process.kill('SIGKILL');
    await leads(second, 1);
    const leader = await db.get('workers/leader');
    assert.match(leader?.string() ?? '', new RegExp(`:${second.process.pid}$`));
  });
});

/** The native equivalents of the common commands of Redis, etcd and Consul. */
const commands = [
  'kvraft put greeting hello',
  'kvraft get greeting',
  'kvraft cas greeting 1 hello',
  'kvraft getset greeting hi',
  'kvraft put session:1 Ada --ttl 60s',
  'kvraft put session:2 Bob --if-absent',
  'kvraft get session:1 --json',
  'kvraft touch session:1 5m',
  'kvraft touch session:1 never',
  'kvraft range session: --keys-only',
  'kvraft range session:1',
  'kvraft watch session:',
  'kvraft watch session: --from-version 2',
  'kvraft incr visits 5',
  'kvraft append log line',
  'kvraft delete greeting',
  'kvraft lock report:lock ./report.sh',
  'kvraft backup backup.kvb',
  'kvraft export backup.jsonl',
  'kvraft load backup.json',
  'kvraft status',
];

/** The expected output of those commands whose output is deterministic. */
const printed: Readonly<Record<string, string | RegExp>> = {
  'kvraft get greeting': 'hello',
  'kvraft getset greeting hi': 'hello',
  'kvraft get session:1 --json': /"ttl":/,
  'kvraft range session: --keys-only': 'session:1\nsession:2\n',
  'kvraft watch session:': 'put\t4\tsession:1\tAda\n',
  'kvraft incr visits 5': '5\n',
  'kvraft lock report:lock ./report.sh': 'a report\n',
  'kvraft range session:1': 'session:1\tAda\n',
  'kvraft watch session: --from-version 2': 'put\t4\tsession:1\tAda\n',
};

test('the native equivalents of common commands work', async () => {
  const cluster = await ProcessCluster.create(1);
  try {
    cluster.startAll();
    await cluster.leader();
    const script = join(cluster.folder, 'report.sh');
    writeFileSync(script, '#!/bin/sh\necho a report\n');
    chmodSync(script, 0o755);
    const consulExport = [{ key: 'imported', flags: 0, value: btoa('from Consul') }];
    writeFileSync(join(cluster.folder, 'backup.json'), JSON.stringify(consulExport, null, '\t'));
    for (const command of commands) {
      const [, ...args] = command.split(' ');
      // A watch would run forever, so print one past change and exit.
      if (args[0] === 'watch') args.push('--count', '1');
      if (args[0] === 'watch' && !args.includes('--from-version')) args.push('--from-version', '1');
      const { code, stdout, stderr } = await kvraftIn({ cwd: cluster.folder }, ...args);
      assert.equal(code, 0, `${command}: ${stderr}`);
      const expected = printed[command];
      if (expected instanceof RegExp) assert.match(stdout, expected, command);
      else if (expected !== undefined) assert.equal(stdout, expected, command);
    }
  } finally {
    await cluster[Symbol.asyncDispose]();
  }
});
