/** Builds the image `kvraft-redis` once, and runs it in the place of Redis and Valkey. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { COMMAND_MS_MAX, Docker, succeeded, type Container } from '../../support/docker.ts';
import { imageNode, ImageStore } from '../../support/image.ts';
import { whyNoNamespaces } from '../../support/namespaces.ts';
import { blocks } from '../../support/pages.ts';
import { skipWithout } from '../../support/platforms.ts';
import { whyWithout } from '../../support/programs.ts';
import {
  buildOriginal,
  originalOf,
  PASSWORD,
  redisServices,
  type RedisService,
} from '../../support/redis-services.ts';
import { growth } from '../../support/release-5-growth.ts';

const IMAGE = 'kvraft-redis';

const skip =
  whyNoNamespaces() ||
  skipWithout(imageNode) ||
  whyWithout('buildah', 'runc', 'debian-bookworm.tar') ||
  whyWithout('redis-server', 'redis-server-6', 'redis-server-8', 'valkey-server');

/** The first block of the manual that contains this text. */
const block = (text: string): string =>
  blocks('sh', 'docs/redis-server.md').find((each) => each.includes(text)) ?? assert.fail(text);

let store: ImageStore;

before(async () => {
  if (skip) return;
  store = new ImageStore();
  await store.build('redis');
  await buildOriginal(store);
});

after(async () => void (skip || (await store[Symbol.asyncDispose]())));

const sh = async (container: Container, script: string): Promise<string> =>
  succeeded(await container.exec(['sh', '-ec', script]));

/** Sends commands, one on each line, and returns the replies, separated by spaces. */
async function redis(
  container: Container,
  commands: string,
  client: readonly string[] = [],
): Promise<string> {
  const result = await container.exec(['redis-cli', ...client], [], Buffer.from(`${commands}\n`));
  return succeeded(result).trim().replaceAll('\n', ' ');
}

/** Starts a container, and waits until its server has loaded its data. */
async function serve(
  docker: Docker,
  args: readonly string[],
  client: readonly string[] = [],
): Promise<Container> {
  const container = await docker.run('--name=redis', ...args);
  const answers = async (): Promise<boolean> =>
    /^\d+\n$/.test((await container.exec(['redis-cli', ...client, 'dbsize'])).stdout);
  await container.until('answers', answers);
  return container;
}

async function up(docker: Docker, service: RedisService, image = [IMAGE]): Promise<Container> {
  const container = await serve(docker, [...service.options, ...image, ...service.command], service.client);
  await sh(container, service.health);
  return container;
}

const WRITES = `set greeting hello ex 86400\nrpush jobs a b\nhset user name Ada\nxadd events 1-1 kind login\nselect 3\nincr visits`;
const READS = `get greeting\neval "return redis.call('ttl', KEYS[1]) > 0" 1 greeting\nlrange jobs 0 -1\nhgetall user\nxrange events - +\nselect 3\nget visits`;
const dataWith = (visits: number): string => `hello 1 a b name Ada 1-1 kind login OK ${visits}`;

/** Runs the service with its own image, and writes data. */
async function fill(docker: Docker, service: RedisService): Promise<string> {
  await docker.shell(service.prepare ?? '');
  const original = await up(docker, service, originalOf(service));
  assert.equal(await redis(original, `${WRITES}\nsave`, service.client), 'OK 2 1 1-1 OK 1 OK');
  const files = await redisFiles(original);
  // A shell in the original image does not forward signals.
  await original.stop('SIGKILL');
  return files;
}

/**
 * The names, modification times and checksums of Redis's own files, which kvraft's first save moves. The manifest and the append-only
 * file of Redis 6 have had the guard, whose removal restores their bytes, but not their times.
 */
const redisFiles = (container: Container): Promise<string> =>
  sh(
    container,
    `if [ -d /data/kvraft/replaced ]; then cd /data/kvraft/replaced/*; else cd /data; fi
    find . -path ./kvraft -prune -o -type f '(' -name '*.manifest' -o -path ./appendonly.aof -o -printf '%T@ ' ')' -exec sha256sum {} ';' | sort`,
  );

/** The users of process 1 and of its children. Commands of `docker exec` are not among them. */
async function serverUsers(container: Container): Promise<number[]> {
  const text = await sh(container, `grep -h ^Uid: $(grep -lsE '^P?Pid:\\s1$' /proc/[0-9]*/status)`);
  return [...new Set(text.match(/\d+/g))].map(Number);
}

for (const [shape, service] of Object.entries<RedisService>(redisServices))
  test(`only the image changes in a service with ${shape}`, { skip }, async () => {
    await using docker = new Docker(store);
    const files = await fill(docker, service);

    const first = await up(docker, service);
    assert.equal(await redis(first, READS, service.client), dataWith(1));
    assert.deepEqual(await serverUsers(first), [service.uid ?? 999]);
    if (service.client?.includes('-a')) assert.match(await redis(first, 'get greeting'), /^NOAUTH/);
    await redis(first, 'select 3\nincr visits', service.client);
    await docker.stop('redis');

    const second = await up(docker, service);
    assert.equal(await redis(second, READS, service.client), dataWith(2));
    assert.equal(await redisFiles(second), files);
  });

test('a service goes back to Redis, and returns with the writes that Redis has added', { skip }, async () => {
  await using docker = new Docker(store);
  const service =
    redisServices["the server as the entry point, with root's configuration, as in Kubernetes manifests"];
  const visit = async (image: string[], visits: number): Promise<void> => {
    const server = await up(docker, service, image);
    assert.equal(
      await redis(server, `${READS}\nincr visits`, service.client),
      `${dataWith(visits)} ${visits + 1}`,
    );
    await docker.stop('redis');
  };
  await fill(docker, service);
  await visit([IMAGE], 1);
  assert.match(await docker.line(block('docker run').replace('redis:', './claim:')), /^wrote 5 keys/);
  await visit(originalOf(service), 2);
  await visit([IMAGE], 3);
});

test('a service grows into three containers', { skip }, async () => {
  await using docker = new Docker(store);
  const service = redisServices['bare flags with a password, as in Langfuse'];
  await fill(docker, service);
  await up(docker, service);
  await docker.stop('redis');

  // The containers get the addresses of the manual's example, in this order.
  const { configure, start, register, joinCluster, wait } = growth;
  const first = await serve(
    docker,
    [...service.options, IMAGE, 'sh', '-ec', configure + start],
    service.client,
  );
  await sh(first, register);
  const secret = `--volume=${docker.volume('redis')}/kvraft/cluster/cluster-secret:/data/cluster-secret:ro`;
  const others: Container[] = [];
  for (const id of [1, 2]) {
    const command = joinCluster.replace('server 1', `server ${id}`);
    others.push(await docker.run(`--volume=./data-${id}:/data`, secret, IMAGE, 'sh', '-c', command));
  }
  await sh(first, wait);
  await docker.stop('redis');
  for (const other of others) assert.equal(await redis(other, READS, service.client), dataWith(1));
});

test('commands in the container run as the server does', { skip }, async () => {
  await using docker = new Docker(store);
  const service = redisServices['bare flags with a password, as in Langfuse'];
  const server = await up(docker, service);
  await sh(server, 'kvraft status; kvraft backup /data/copy.kvb; kvraft backup --verify /data/copy.kvb');
  await sh(server, 'kvraft redis-server --write-back');
  assert.equal(await sh(server, 'find /data ! -user 999'), '');
  assert.equal(
    await sh(server, 'ls /data/dump.rdb; find /data -type f -perm /077 ! -name \\*.manifest'),
    '/data/dump.rdb\n',
  );
  assert.equal(await sh(server, 'id -u redis; id -u valkey'), '999\n999\n');
  assert.equal(
    await sh(server, `nc -z localhost 6379; VALKEYCLI_AUTH='${PASSWORD}' valkey-cli ping`),
    'PONG\n',
  );
  assert.ok(!server.log.includes(PASSWORD));

  // Clients in other containers connect too, with the same image.
  const ping = ['redis-cli', '-h', 'redis', ...service.client, 'ping'];
  assert.equal(succeeded(await (await docker.run(IMAGE, ...ping)).main.ended()), 'PONG\n');
});

test(
  'any user can run a server without a volume or a password, and open it to other containers',
  { skip },
  async () => {
    await using docker = new Docker(store);
    for (const [variable, reply] of [
      ['UNRELATED=1', /^DENIED/],
      ['KVRAFT_PROTECTED_MODE=false', /^1\n$/],
      ['ALLOW_EMPTY_PASSWORD=yes', /^1\n$/],
    ] as const) {
      const server = await serve(docker, [
        '--user=1000650000',
        '--read-only',
        '--cap-drop=ALL',
        `--env=${variable}`,
        IMAGE,
      ]);
      assert.match(await docker.line(`docker run ${IMAGE} valkey-cli -h redis incr visits`), reply);
      await sh(server, 'kvraft status');
      await docker.stop('redis');
    }
  },
);

test('a signal stops a server that is still starting', { skip }, async () => {
  await using docker = new Docker(store);
  const server = await docker.run('--entrypoint=redis-server', IMAGE);
  // A signal that arrives before this would go to runc.
  await server.until(
    'runs tini',
    async () => (await server.exec(['cat', '/proc/1/comm'])).stdout === 'tini\n',
  );
  assert.match(String(await server.stop('SIGTERM')), /^(?:0|143)$/, server.log);
});

test('the password settings of other images protect the server', { skip }, async () => {
  await using docker = new Docker(store);
  await docker.shell('umask 077; echo secret > password; echo requirepass secret > stack.conf');
  for (const args of [
    ['--env=REDIS_PASSWORD=secret', IMAGE, '--skip-unsupported'],
    ['--env=VALKEY_PASSWORD_FILE=/run/password', '--volume=./password:/run/password:ro', IMAGE],
    ['--env=KVRAFT_PASSWORD=secret', IMAGE],
    ['--env=REDIS_ARGS=--requirepass secret --save 60 1', IMAGE],
    ['--volume=./stack.conf:/redis-stack.conf', IMAGE],
  ]) {
    const server = await serve(docker, args, ['-a', 'secret']);
    assert.match(await redis(server, 'dbsize'), /^NOAUTH/, args[0]);
    await sh(server, 'kvraft put greeting hello');
    await server.stop('SIGKILL');
  }
  const open = await serve(docker, ['--env=REDIS_PASSWORD=secret', IMAGE, '--appendonly', 'yes']);
  assert.match(open.log, /REDIS_PASSWORD.* no effect/);
  await open.stop('SIGKILL');
  await serve(docker, ['--env=REDIS_PASSWORD=secret', IMAGE, '--requirepass', '']);
});

test("Sentinels and replicas start from their commands, and from Bitnami's variables", { skip }, async () => {
  await using docker = new Docker(store);
  await docker.shell('umask 077; echo "sentinel monitor shop 127.0.0.1 7000 2" > sentinel.conf');
  const variables = ['MASTER_HOST=127.0.0.1', 'MASTER_PORT_NUMBER=7000'].map((each) => `--env=REDIS_${each}`);
  const mount = '--volume=./sentinel.conf:/etc/sentinel.conf:ro';
  for (const args of [
    [mount, IMAGE, 'redis-sentinel', '/etc/sentinel.conf'],
    [mount, '--entrypoint=valkey-sentinel', IMAGE, '/etc/sentinel.conf'],
    [mount, IMAGE, '/etc/sentinel.conf', '--sentinel'],
    [...variables, '--env=REDIS_MASTER_SET=shop', IMAGE],
  ]) {
    const sentinel = await docker.run(...args);
    await sentinel.until('is ready', async () => sentinel.log.includes('Ready to accept'));
    const reply = await redis(sentinel, 'sentinel get-master-addr-by-name shop', ['-p', '26379']);
    assert.equal(reply, '127.0.0.1 7000');
    await sentinel.stop('SIGKILL');
  }
  const replica = await docker.run(...variables, '--env=REDIS_REPLICATION_MODE=slave', IMAGE);
  await replica.until('is ready', async () => replica.log.includes('Ready to accept'));
  assert.match(await redis(replica, 'role'), /^slave 127.0.0.1 7000/);
});

test(
  "a pod of Opstree's operator serves no data by itself, unless it is meant to be the only one",
  { skip },
  async () => {
    await using docker = new Docker(store);
    for (const [variables, reply] of [
      [[], /^MASTERDOWN .*KVRAFT_REPLICAS/],
      [['--env=KVRAFT_REPLICAS=0'], /^1$/],
    ] as const) {
      const pod = await docker.run('--env=SETUP_MODE=replication', ...variables, IMAGE, '--port', '6379');
      await pod.logs(/Ready to accept/);
      assert.match(await redis(pod, 'incr orders'), reply);
    }
  },
);

test('grep takes \\d for a digit, as in the Alpine images', { skip }, async () => {
  await using docker = new Docker(store);
  const shell = await docker.run(IMAGE, 'sleep', 'infinity');
  await shell.until('runs', async () => (await shell.exec(['true'])).code === 0);
  const lines = Buffer.from('pod-12\npod-d\npod-\\d\n');
  for (const [args, match] of [
    [String.raw`-E ^[[:alpha:]]+-\d{2}$`, 'pod-12'],
    [String.raw`-e \d`, 'pod-12'],
    [String.raw`-F \d`, String.raw`pod-\d`],
    [String.raw`\\d`, String.raw`pod-\d`],
    [String.raw`pod-[\d]$`, 'pod-d'],
  ] as const)
    assert.equal(succeeded(await shell.exec(['grep', ...args.split(' ')], [], lines)), `${match}\n`, args);
});

test("redis-cli has the option -t and Valkey's URIs", { skip }, async () => {
  await using docker = new Docker(store);
  const server = await serve(docker, [IMAGE, '--protected-mode', 'no']);
  const client = await docker.run('--name=client', IMAGE, 'sleep', 'infinity');
  await client.until('runs', async () => (await client.exec(['true'])).code === 0);
  assert.equal(await sh(client, 'redis-cli -t 5 -h redis -n 1 set option -t'), 'OK\n');
  assert.equal(await sh(client, 'valkey-cli -u valkey://redis:6379/1 -t 5 get option'), '-t\n');
  assert.equal(await sh(server, 'redis-cli -t 1.5 blpop nothing 2'), '\n');
  docker.partition('client', ['redis']);
  const { code, stderr } = await client.exec('redis-cli -t 0.5 -h redis ping'.split(' '));
  assert.equal(code, 1);
  assert.match(stderr, /^Could not connect to Redis at redis:6379/);
});

test('a container stops if it would be open, run as root or lose its data', { skip }, async () => {
  await using docker = new Docker(store);
  await docker.shell('touch empty; install -d -o 999 private; umask 077; echo REDIS > private/dump.rdb');
  for (const [args, message] of [
    [`-v old:/bitnami/redis/data ${IMAGE}`, /keeps its data in \/data/],
    [`-v ./empty:/opt/bitnami/redis/mounted-etc/redis.conf ${IMAGE}`, /the files in \/opt\/bitnami/],
    [`-e SETUP_MODE=replication ${IMAGE}`, /GenerateConfigInInitContainer/],
    [`-e REDIS_TLS_ENABLED=yes ${IMAGE}`, /REDIS_TLS_ENABLED/],
    [`-e VALKEY_DISABLE_COMMANDS=FLUSHALL ${IMAGE}`, /VALKEY_DISABLE_COMMANDS/],
    [`-e REDIS_REPLICATION_MODE=replica ${IMAGE}`, /needs REDIS_MASTER_HOST/],
    [`-e REDIS_MASTER_SET=a -e REDIS_SENTINEL_PASSWORD_FILE=/none ${IMAGE}`, /none is missing or empty/],
    [`-e REDIS_PASSWORD_FILE=/missing ${IMAGE}`, /missing: No such file/],
    [`-e REDIS_PASSWORD_FILE=/empty -v ./empty:/empty ${IMAGE}`, /is empty/],
    [`--cap-drop ALL ${IMAGE}`, /cannot give up root/],
    [`--user 1000 -v ./of-root:/data ${IMAGE}`, /EACCES|must be able to write/],
    [`--cap-drop CHOWN -v ./private:/data ${IMAGE}`, /cannot give \.\/dump\.rdb/],
    [`${IMAGE} --dir /var/lib/redis`, /\/var\/lib\/redis/],
  ] as const) {
    const { code, stderr } = await (await docker.run(...args.split(' '))).main.ended(COMMAND_MS_MAX);
    assert.match(stderr, message);
    assert.ok(code === 1 || code === 2, `${args}: ${code}`);
  }
});
