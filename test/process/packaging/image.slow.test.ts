/** Builds the container image once, and runs the procedures of docs/production.md with it: in containers, and under systemd. */
import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { after, before, test } from 'node:test';
import { RELEASE } from '#dist/common/releases.js';
import { Compose } from '../../support/compose.ts';
import { COMMAND_MS_MAX, Docker, succeeded, type Container } from '../../support/docker.ts';
import { baseImage, imageNode, ImageStore } from '../../support/image.ts';
import { whyNoNamespaces } from '../../support/namespaces.ts';
import { blocks } from '../../support/pages.ts';
import { platforms, skipWithout } from '../../support/platforms.ts';
import { until } from '../../support/processes.ts';
import { programFile, whyWithout } from '../../support/programs.ts';
import { earlierReleases, releasedBuild, whyNotBuildable } from '../../support/released.ts';
import { root } from '../../support/root.ts';

const skip =
  whyNoNamespaces() ||
  skipWithout(imageNode) ||
  whyWithout('buildah', 'runc', 'debian-bookworm.tar', 'docker-compose', 'redis-server', 'etcdctl');

const manual = blocks('sh', 'docs/production.md');
/** The first block of the manual that contains this text. */
const block = (text: string): string => manual.find((each) => each.includes(text)) ?? assert.fail(text);
const lines = (text: string): string[] => block(text).replaceAll('\\\n', '').trim().split('\n');

const OPEN = '--env=KVRAFT_PROTECTED_MODE=false';

let store: ImageStore;

before(async () => {
  if (skip) return;
  store = new ImageStore();
  await store.build();
});

after(async () => void (skip || (await store[Symbol.asyncDispose]())));

const redisCli = (): string => `${join(dirname(programFile('redis-server')), 'redis-cli')} --no-auth-warning`;
const kvraft = async (container: Container, ...args: string[]): Promise<string> =>
  succeeded(await container.exec(['kvraft', ...args]));
const allHealthy = (containers: readonly Container[]) =>
  Promise.all(containers.map((each) => each.healthy()));

/** Repeats a shell command in a container until it succeeds. */
async function eventually(container: Container, script: string): Promise<void> {
  let last = '';
  const succeeds = async (): Promise<boolean> => {
    const { code, stdout, stderr } = await container.exec(['sh', '-ec', script]);
    last = stdout + stderr;
    return code === 0;
  };
  await container.until(`runs ${script}`, succeeds).catch((cause: unknown) => {
    throw new Error(`the last output was: ${last}`, { cause });
  });
}

/** A shell command that succeeds if the cluster is healthy and has this many voters. */
const hasVoters = (count: number, options = ''): string =>
  `kvraft status ${options}; test $(kvraft member list --json ${options} | grep -o '"votes":true' | wc -l) = ${count}`;

async function assertRefused(docker: Docker, args: string, message: RegExp): Promise<void> {
  const { code, stderr } = await (await docker.run(...args.split(' '))).main.ended(COMMAND_MS_MAX);
  assert.match(stderr, message);
  assert.equal(code, 2);
}

test('one command starts a durable server for all protocols', { skip }, async () => {
  await using docker = new Docker(store);
  const start = async (...command: string[]): Promise<Container> => {
    const options = '-v data:/var/lib/kvraft -p 16379:6379 -p 12379:2379 -p 18100:8100 -p 18000:8000';
    const container = await docker.run(...options.split(' '), OPEN, 'kvraft', ...command);
    await container.healthy();
    return container;
  };
  const first = await start();
  assert.equal(succeeded(await first.exec(['id', '-u'])), '1000\n');
  assert.equal(await docker.shell(`${redisCli()} -p 16379 incr visits`), '1\n');
  await docker.shell(`${programFile('etcdctl')} --endpoints 127.0.0.1:12379 put greeting hello`);
  assert.match(await docker.shell('curl -sf -H accept:text/html localhost:18100'), /<title>.*kvraft/);
  const client = `${process.execPath} ${join(root, 'bin', 'kvraft.js')}`;
  assert.equal(await docker.shell(`${client} get greeting --servers localhost:18000`), 'hello');
  await kvraft(first, 'status');
  await first.stop('SIGKILL');

  // Each container has a new host name and address.
  const second = await start();
  assert.equal(await docker.shell(`${redisCli()} -p 16379 incr visits`), '2\n');
  assert.equal(await second.stop('SIGTERM'), 0);

  const dev = await start('dev');
  assert.equal(await docker.shell(`${redisCli()} -p 16379 incr visits`), '3\n');
  assert.equal(await dev.stop('SIGTERM'), 0);

  const starting = await docker.run('kvraft');
  // A signal that arrives before this would go to runc.
  await eventually(starting, 'grep -x tini /proc/1/comm');
  assert.match(String(await starting.stop('SIGTERM')), /^(?:0|143)$/, starting.log);
});

test('without a password, a healthy server refuses clients at its published ports', { skip }, async () => {
  await using docker = new Docker(store);
  const server = await docker.run('-p', '6379:6379', 'kvraft');
  await server.healthy();
  await kvraft(server, 'put', 'greeting', 'hello');
  assert.match(await docker.shell(`${redisCli()} flushall`), /^DENIED.*KVRAFT_PASSWORD/);
});

test('a single server has a password, and is restored from a continuous backup', { skip }, async () => {
  await using docker = new Docker(store);
  const [run = '', put = ''] = lines('--name kvraft');
  const [backUp = '', restore = ''] = lines('--name backup');
  const start = async (line: string): Promise<Container> => {
    await docker.line(line);
    await docker.container('kvraft').healthy();
    return docker.container('kvraft');
  };
  const redis = (words: string): Promise<string> => docker.shell(`${redisCli()} ${words}`);
  const server = await start(run);
  await docker.line(put);
  assert.match(await redis('incr visits'), /^NOAUTH/);
  assert.equal(await redis('-a change-me incr visits'), '1\n');
  assert.equal(await docker.shell('curl -su default:change-me localhost:8100/v1/keys/greeting'), 'hello');
  assert.doesNotMatch(server.log, /change-me/);
  await server.logs(/port 9000 for servers with the cluster secret/);

  await docker.line(backUp);
  await kvraft(server, 'put', 'last', 'saved');
  await eventually(
    docker.container('backup'),
    'kvraft restore /backups --prefix last --into copy; kvraft get copy',
  );
  await docker.stop('backup');
  await docker.stop('kvraft');
  rmSync(docker.volume('kvraft'), { recursive: true });
  const restored = await start(run);
  await docker.line(restore);
  assert.equal(await kvraft(restored, 'get', 'last'), 'saved');
  await docker.stop('kvraft');

  writeFileSync(join(docker.directory, 'password'), 'rotated\n');
  const fromFile = '-v ./password:/run/secrets/password -e KVRAFT_PASSWORD_FILE=/run/secrets/password';
  await eventually(await start(run.replace('-e KVRAFT_PASSWORD=change-me', fromFile)), 'kvraft get last');
  assert.equal(await redis('-a rotated incr visits'), '2\n');
  assert.match(await redis('auth change-me'), /^WRONGPASS/);
  await docker.stop('kvraft');
  await start(run.replace('-e KVRAFT_PASSWORD=change-me', ''));
  assert.match(await redis('incr visits'), /^NOAUTH/);
});

test('a server that cannot set its password stays closed', { skip }, async () => {
  await using docker = new Docker(store);
  const server = await docker.run(
    '-p',
    '6379:6379',
    '-e',
    `KVRAFT_USER=${'a'.repeat(2_000)}`,
    '-e',
    'KVRAFT_PASSWORD=change-me',
    'kvraft',
  );
  await server.logs(/cannot set the password/);
  assert.match(await docker.shell(`${redisCli()} incr visits`), /^NOAUTH/);
  assert.equal(await server.isHealthy(), false);
});

test('a server with a configuration warns that it ignores its password', { skip }, async () => {
  await using docker = new Docker(store);
  const servers = [{ Id: 0, ClientPort: 8_000, LogPort: 9_000 }];
  writeFileSync(join(docker.directory, 'config.json'), JSON.stringify({ servers }));
  const mount = '--volume=./config.json:/etc/kvraft/config.json';
  await (await docker.run(mount, '--env=KVRAFT_PASSWORD=change-me', 'kvraft')).logs(/AUTHENTICATION IS OFF/);
});

test('a missing mount or an unusable volume stops the container', { skip }, async () => {
  await using docker = new Docker(store);
  await assertRefused(docker, '-v ./missing.json:/etc/kvraft/config.json kvraft', /config\.json: EISDIR/);
  await assertRefused(docker, '-v ./missing:/etc/kvraft kvraft', /config\.json: ENOENT/);
  await assertRefused(docker, '--hostname kvraft-1 kvraft', /host name kvraft-1 ends in a server ID/);
  await assertRefused(docker, '-v ./of-root:/var/lib/kvraft kvraft', /user 1000 must be able to write/);
});

test('a single server grows into a cluster, whose servers are replaced', { skip }, async () => {
  await using docker = new Docker(store);
  const options = (name: string): string[] => [`--name=${name}`, `--volume=${name}:/var/lib/kvraft`];
  const single = await docker.run(...options('a'), 'kvraft');
  await eventually(single, 'kvraft put greeting hello');
  await docker.stop('a');

  const servers = [{ Id: 0, Hostname: 'a', ClientPort: 8_000, LogPort: 9_000, HttpPort: 8_100 }];
  writeFileSync(join(docker.directory, 'config.json'), JSON.stringify({ servers }));
  const secret = `--env=KVRAFT_CLUSTER_SECRET=${'s'.repeat(32)}`;
  const first = await docker.run(
    ...options('a'),
    secret,
    '-v',
    './config.json:/etc/kvraft/config.json',
    'kvraft',
  );
  await first.healthy();
  const printed = await kvraft(
    first,
    ...'member add 1 b --client-port 8000 --log-port 9000 --http-port 8100'.split(' '),
  );
  const [, command = ''] = /kvraft (server 1 --join \S+)/.exec(printed) ?? assert.fail(printed);
  const joined = await docker.run(
    ...options('b'),
    secret,
    '-v',
    './tls:/etc/kvraft',
    'kvraft',
    ...command.split(' '),
  );
  await joined.healthy();
  await eventually(joined, hasVoters(2));
  await docker.stop('b');

  const restarted = await docker.run(...options('b'), secret, 'kvraft');
  await restarted.healthy();
  await kvraft(restarted, 'member', 'remove', '0');
  await docker.stop('a');
  await eventually(restarted, `${hasVoters(1)}; test $(kvraft get greeting) = hello`);
  await assertRefused(docker, `${options('a').join(' ')} kvraft`, /belongs to a server with a configuration/);
});

/** Writes through Sentinels until the file `stopped` exists, then once more, and checks that no write was lost. */
const COUNTER = `
  import { existsSync } from 'node:fs';
  const { Redis } = await import(${JSON.stringify(join(platforms, 'node_modules', 'ioredis', 'built', 'index.js'))});
  const sentinels = [6379, 6380, 6381].map((port) => ({ host: '127.0.0.1', port }));
  const redis = new Redis({ name: 'kvraft', sentinels, maxRetriesPerRequest: null }).on('error', () => {});
  let count = 0;
  while (!existsSync('stopped')) await redis.sadd('seen', ++count);
  await redis.sadd('seen', ++count);
  console.log(count === (await redis.scard('seen')) ? 'complete' : 'lost');
  redis.disconnect();`;

async function composeIn(docker: Docker): Promise<Compose> {
  const [createSecret = '', up] = lines('> .env');
  assert.equal(up, 'docker compose up -d');
  await assert.rejects(Compose.read(docker), /KVRAFT_CLUSTER_SECRET/);
  await docker.shell(createSecret);
  return Compose.read(docker);
}

test('the Compose cluster survives a failover, a lost server and a lost majority', { skip }, async () => {
  await using docker = new Docker(store);
  const compose = await composeIn(docker);
  await allHealthy(await Promise.all(compose.services.map((name) => compose.up(name))));
  await docker.shell(`${programFile('etcdctl')} --endpoints 127.0.0.1:2381 put greeting hello`);
  assert.equal(await docker.shell('curl -sf localhost:8101/v1/keys/greeting'), 'hello');

  const counting = docker.onHost(process.execPath, '--input-type=module', '--eval', COUNTER);
  await until('the client writes', async () => (await docker.shell(`${redisCli()} exists seen`)) === '1\n');
  const [, port] = (await docker.shell(`${redisCli()} sentinel get-master-addr-by-name kvraft`)).split('\n');
  const leader = `kvraft-${Number(port) - 6_379}`;
  await docker.container(leader).stop('SIGKILL');
  writeFileSync(join(docker.directory, 'stopped'), '');
  assert.equal(await counting, 'complete\n');
  await (await compose.up(leader)).healthy();

  const [stop, rebuild = '', up] = lines('docker compose stop');
  const [name = '', ...command] = rebuild.split('--use-aliases ')[1]?.split(' ') ?? [];
  assert.deepEqual([stop, up], [`docker compose stop ${name}`, `docker compose up -d ${name}`]);
  await docker.stop(name);
  rmSync(docker.volume('data-1'), { recursive: true });
  const rebuilding = await compose.run(name, command);
  await rebuilding.logs(/listening/);
  assert.equal(await rebuilding.stop('SIGINT'), 0);
  const survivor = await compose.up(name);
  await survivor.healthy();
  await eventually(survivor, hasVoters(3));

  for (const id of [0, 2]) {
    await docker.container(`kvraft-${id}`).stop('SIGKILL');
    rmSync(docker.volume(`data-${id}`), { recursive: true });
  }
  await survivor.until('fails the health check', async () => !(await survivor.isHealthy()));
  await kvraft(survivor, 'recover', '--yes');
  await allHealthy([survivor, await compose.up('kvraft-0'), await compose.up('kvraft-2')]);
  await eventually(survivor, hasVoters(3));
  assert.equal(await kvraft(docker.container('kvraft-2'), 'get', 'greeting'), 'hello');
});

const { commit: lastRelease = '' } = earlierReleases.at(-1) ?? {};

test(
  'the Compose cluster is upgraded from the last release',
  { skip: skip || whyNotBuildable(lastRelease) },
  async () => {
    await using docker = new Docker(store);
    const compose = await composeIn(docker);
    const old = `--volume=${await releasedBuild(lastRelease)}:/opt/kvraft:ro`;
    await allHealthy(await Promise.all(compose.services.map((name) => compose.up(name, old))));
    await kvraft(docker.container('kvraft-0'), 'put', 'greeting', 'hello');
    for (const name of compose.services) {
      await docker.stop(name);
      await (await compose.up(name)).healthy();
    }
    const server = docker.container('kvraft-0');
    await eventually(server, 'kvraft upgrade --check');
    assert.match(await kvraft(server, 'upgrade', '--finish'), new RegExp(`\\b${RELEASE}\\b`));
    assert.equal(await kvraft(server, 'get', 'greeting'), 'hello');
  },
);

const localKvraft = (): string =>
  `kvraft() { ${process.execPath} ${join(root, 'bin', 'kvraft.js')} "$@"; }\n`;

test(
  'containers use the directories of init --secure, and renew certificates without a restart',
  { skip },
  async () => {
    await using docker = new Docker(store);
    const own = 'chown -R 1000 kvraft-cluster';
    await docker.shell(`${localKvraft()} kvraft init --secure kv-0 kv-1 kv-2; ${own}`);
    for (const id of [0, 1, 2]) await docker.line(block('--name kv-0').replaceAll('-0', `-${id}`));
    await allHealthy([0, 1, 2].map((id) => docker.container(`kv-${id}`)));
    const server = docker.container('kv-1');
    await kvraft(server, 'status');
    assert.match((await server.exec(['kvraft', 'get', 'greeting'])).stderr, /authentication required/);

    const fingerprint = 'openssl x509 -noout -fingerprint';
    const served = () =>
      docker.shell(`openssl s_client -connect ${server.address}:6379 </dev/null | ${fingerprint}`);
    const first = await served();
    await docker.shell(`${localKvraft()} kvraft cert server kv-1; ${own}`);
    const renewed = await docker.shell(`${fingerprint} -in kvraft-cluster/server-1/server.pem`);
    assert.notEqual(renewed, first);
    await server.until('serves the new certificate', async () => (await served()) === renewed);
    await server.healthy();
  },
);

/** A machine with systemd, on which the package is installed as `npm install -g` does it. */
const MACHINE = `FROM ${baseImage}
RUN apt-get update && apt-get install --yes --no-install-recommends systemd sudo
COPY --from=kvraft /opt/kvraft /usr/local/lib/node_modules/kvraft
RUN ln -s ../lib/node_modules/kvraft/bin/command.js /usr/local/bin/kvraft
ENV container=docker
# Without shared mounts, systemd cannot pass credentials to a unit.
CMD ["sh", "-c", "mount --make-rshared / && exec /lib/systemd/systemd"]`;

let machineImage: Promise<void> | undefined;

/** Boots machines that see the host's working directory as their own. */
async function boot(docker: Docker, ...names: string[]): Promise<Container[]> {
  await (machineImage ??= store.derive('machine', MACHINE));
  const machines = [];
  for (const name of names)
    machines.push(
      await docker.run('--systemd', `--name=${name}`, `--hostname=${name}`, '-v', './:/mnt', 'machine'),
    );
  await Promise.all(machines.map((machine) => eventually(machine, 'systemctl is-active multi-user.target')));
  return machines;
}

const sh = async (machine: Container, script: string): Promise<string> =>
  succeeded(await machine.exec(['sh', '-ec', `cd /mnt\n${script}`]));

/** Fails unless the unit stops with exit code 0, and has never been restarted. */
async function assertStops(machine: Container, unit: string): Promise<void> {
  const shown = await sh(
    machine,
    `systemctl show -P NRestarts ${unit}; systemctl stop ${unit}; systemctl show -P Result ${unit}`,
  );
  assert.equal(shown, '0\nsuccess\n', await sh(machine, `journalctl --unit ${unit}`));
}

test('systemd runs a cluster from plain init, and the backup unit in deploy', { skip }, async () => {
  await using docker = new Docker(store);
  await docker.shell(`${localKvraft()} kvraft init kv-0 kv-1 kv-2; cp -r ${join(root, 'deploy')} .`);
  const machines = await boot(docker, 'kv-0', 'kv-1', 'kv-2');
  const [first, second, third] = machines as [Container, Container, Container];
  for (const [id, machine] of machines.entries())
    await sh(machine, block('install . --id').replace('id 0', `id ${id}`));
  const config = '--config /etc/kvraft/config.json';
  await eventually(first, `${hasVoters(3, config)}; kvraft put greeting hello ${config}`);

  await sh(first, block('enable --now kvraft-backup'));
  assert.equal(await sh(first, 'systemd-analyze verify kvraft.service kvraft-backup.service 2>&1'), '');
  await eventually(first, 'kvraft backup --verify /var/lib/kvraft-backups/*.kvb');
  await assertStops(first, 'kvraft-backup');
  const [continuous] = blocks('ini', 'docs/production.md')[0]?.split('\n') ?? [];
  await sh(first, `echo '${continuous}' > /etc/kvraft/backup-environment; systemctl start kvraft-backup`);
  await sh(first, `kvraft put last saved ${config}`);
  await eventually(
    first,
    `kvraft restore /var/lib/kvraft-backups --prefix last --into copy ${config}; kvraft get copy ${config}`,
  );
  await assertStops(first, 'kvraft-backup');

  await sh(second, 'systemctl kill --signal=KILL kvraft');
  await eventually(second, `test $(systemctl show -P NRestarts kvraft) = 1; kvraft probe ${config}`);

  await sh(second, 'systemctl stop kvraft');
  await assertStops(third, 'kvraft');
  await sh(third, 'rm -r /var/lib/kvraft/*');
  await eventually(first, 'cd /; sudo kvraft recover --yes');
  await sh(third, 'systemctl start kvraft');
  await rebuild(second, block('sudo -u kvraft').trim().replace('server 0', 'server 1'));
  await sh(second, 'systemctl start kvraft');
  await eventually(second, `${hasVoters(3, config)}; kvraft get last ${config}`);
});

/** Runs a server in the foreground until it listens. */
const rebuild = (machine: Container, command: string): Promise<string> =>
  sh(
    machine,
    `${command} > /tmp/log 2>&1 & until grep -qs listening /tmp/log; do kill -0 $!; sleep 0.1; done; kill $!; wait $!`,
  );
