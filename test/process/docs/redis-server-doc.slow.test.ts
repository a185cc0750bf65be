/** Runs `kvraft redis-server` on a private network. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { copyFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { Network, whyNoNamespaces } from '../../support/namespaces.ts';
import { until } from '../../support/processes.ts';
import { programFile, whyWithout } from '../../support/programs.ts';
import { KVRAFT, launch, newDirectory, PATIENCE_MS, type Started } from '../../support/redis-service.ts';
import { growth } from '../../support/release-5-growth.ts';

const skip = whyNoNamespaces() || whyWithout('redis-server');

class Machine {
  readonly directory = newDirectory();
  readonly #t: TestContext;
  readonly #on: (command: readonly string[]) => string[];

  constructor(t: TestContext, network: Network, address: string) {
    network.add(address);
    this.#t = t;
    this.#on = (command) => network.on(address, command);
  }

  /** Runs a shell script, and returns its output. */
  async run(script: string): Promise<string> {
    const cli = join(dirname(programFile('redis-server')), 'redis-cli');
    const text = `kvraft() { ${KVRAFT.join(' ')} "$@"; }; cli() { ${cli} "$@" 2>&1 || true; }\n${script}`;
    return (
      await promisify(execFile)('ip', this.#on(['sh', '-ec', text]), { cwd: this.directory })
    ).stdout.trim();
  }

  start(line: string): Started {
    const words = line
      .trim()
      .split(' ')
      .flatMap((word) => (word === 'kvraft' ? KVRAFT : word));
    return launch(this.#t, ['ip', ...this.#on(['env', ...words])], this.directory);
  }
}

test(
  'other machines reach only the Redis port, and protected mode refuses them without a password',
  { skip },
  async (t) => {
    using network = new Network();
    const [own, other] = [new Machine(t, network, '10.0.0.10'), new Machine(t, network, '10.0.0.11')];
    for (const [flags, reply] of [
      ['', /^DENIED/],
      [' --protected-mode no', /^PONG/],
      [' --requirepass pw', /^NOAUTH/],
    ] as const) {
      const server = own.start(`kvraft redis-server${flags}`);
      assert.ok(await server.ready(), server.log);
      assert.match(await other.run('cli -h 10.0.0.10 ping'), reply);
      assert.match(
        await own.run('cli ping; cli -h ::1 ping'),
        flags.includes('pw') ? /^NOAUTH[^]*NOAUTH/ : /^PONG\nPONG/,
      );
      if (reply.test('PONG'))
        assert.equal(
          await other.run('cli -h 10.0.0.10 sentinel get-master-addr-by-name kvraft'),
          '10.0.0.10\n6379',
        );
      const addresses = (await own.run('ss -Hltn')).split('\n').map((line) => line.split(/ +/)[3] ?? '');
      assert.deepEqual(addresses.filter((address) => !/^(127\.0\.0\.1|\[::1\]):/.test(address)).sort(), [
        '0.0.0.0:6379',
        '[::]:6379',
      ]);
      await server.stop();
    }
  },
);

test('protected mode and the password also guard the commands and the HTTP port', { skip }, async (t) => {
  using network = new Network();
  const [own, other] = [new Machine(t, network, '10.0.0.10'), new Machine(t, network, '10.0.0.11')];
  const attempts = [
    'kvraft put greeting hello --servers 10.0.0.10:6379',
    'KVRAFT_PASSWORD=pw kvraft put greeting hello --servers 10.0.0.10:6379',
    'curl -s 10.0.0.10:8100/v1/keys/greeting',
    'curl -s -u default:pw 10.0.0.10:8100/v1/keys/greeting',
  ];
  const isRefused = /protected mode.*--requirepass/;
  for (const [flags, expected] of [
    ['', [isRefused, isRefused, isRefused, isRefused]],
    [' --protected-mode no', [/^OK/m, /^OK/m, /^hello$/, /^hello$/]],
    [' --requirepass pw', [/authentication required/, /^OK/m, /authentication required/, /^hello$/]],
  ] as const) {
    const server = own.start(`KVRAFT_HTTP_PORT=8100 kvraft redis-server${flags}`);
    assert.ok(await server.ready(), server.log);
    for (const [at, attempt] of attempts.entries())
      assert.match(await other.run(`${attempt} 2>&1 || true`), expected[at]!, `${attempt} with${flags}`);
    if (flags === '') assert.match(await own.run('curl -s localhost:8100/v1/me'), /"manages":true/);
    if (flags === '') assert.match(await other.run('curl -s 10.0.0.10:8100/v1/me'), /"manages":false/);
    await server.stop();
  }
});

test('a command tries all addresses of a name, if the first server refuses', { skip }, async (t) => {
  using network = new Network();
  const [waiting, serving, other] = [10, 11, 12].map((last) => new Machine(t, network, `10.0.0.${last}`)) as [
    Machine,
    Machine,
    Machine,
  ];
  const flags = 'kvraft redis-server --requirepass pw';
  for (const server of [waiting.start(`KVRAFT_REPLICAS=1 ${flags}`), serving.start(flags)])
    assert.ok(await server.ready(), server.log);
  await serving.run('cli -a pw set k v');
  for (const order of [
    [10, 11],
    [11, 10],
  ]) {
    writeFileSync(join(other.directory, 'hosts'), order.map((last) => `10.0.0.${last} any\n`).join(''));
    // ip netns exec has a mount namespace of its own.
    const run = (command: string) =>
      other.run(`mount --bind hosts /etc/hosts; KVRAFT_PASSWORD=pw kvraft ${command} --servers any:6379`);
    assert.match(await run('status'), /leader/);
    assert.match(await run('du'), /^total +1 /m);
    assert.match(await run('redis get k'), /v/);
  }
});

test('the server grows into three by the manual of release 5', { skip }, async (t) => {
  const { configure, start, register: add, joinCluster: joinLine, wait } = growth;
  using network = new Network();
  const [first, ...others] = [10, 11, 12].map((last) => new Machine(t, network, `10.0.0.${last}`)) as [
    Machine,
    Machine,
    Machine,
  ];
  const single = first.start('kvraft redis-server --requirepass pw --maxmemory 1000000');
  assert.ok(await single.ready(), single.log);
  await first.run('cli -a pw set k v');
  await single.stop();

  await first.run(configure);
  await assert.rejects(first.run('kvraft redis-server'), /belongs to a server with a configuration/);
  const server = first.start(start);
  await until('server 0 leads', async () => server.log.includes('is the leader'), PATIENCE_MS);
  await first.run(add);
  for (const [at, machine] of others.entries()) {
    copyFileSync(
      join(first.directory, 'kvraft', 'cluster', 'cluster-secret'),
      join(machine.directory, 'cluster-secret'),
    );
    machine.start(joinLine.replace('server 1', `server ${at + 1}`));
  }
  await first.run(wait);
  assert.equal(await first.run('kvraft get k --db 0 --config kvraft/cluster/config.json'), 'v');

  await server.stop('SIGKILL');
  const cli = 'REDISCLI_AUTH=pw; export REDISCLI_AUTH; cli';
  await until(
    'the others accept writes',
    async () => (await others[0].run(`${cli} set after 1`)) === 'OK',
    PATIENCE_MS,
  );
  assert.equal(
    await others[1].run(`${cli} mget k after; cli config get maxmemory`),
    'v\n1\nmaxmemory\n1000000',
  );
  assert.match(await others[1].run('cli get k'), /^NOAUTH/);
});
