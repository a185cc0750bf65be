/** Starts a server in each documented way, and tries all its ports from another machine without credentials. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { createHmac } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { promisify } from 'node:util';
import { parseAllDocuments } from 'yaml';
import { Authority } from '../../support/common/tls/authority.ts';
import { Network, whyNoNamespaces } from '../../support/namespaces.ts';
import { until } from '../../support/processes.ts';
import { KVRAFT, launch, newDirectory, type Started } from '../../support/redis-service.ts';
import { RELEASE_6, releasedBuild, whyNotBuildable } from '../../support/released.ts';
import { root } from '../../support/root.ts';
import type { Attempt } from '../../support/stranger.ts';

const skip = whyNoNamespaces();

const [SERVER, SECOND, THIRD, STRANGER] = ['10.0.0.10', '10.0.0.11', '10.0.0.12', '10.0.0.99'];
const OFF = 'KVRAFT_PROTECTED_MODE=false';
const ON = 'KVRAFT_PROTECTED_MODE=true';
const PROTECTED = /protected mode.*KVRAFT_PROTECTED_MODE=false/;
const NO_SECRET = /the cluster secret is required/;
const NO_LOGIN = /authentication required/i;
const IMAGE = 'KVRAFT_IMAGE_CONFIG=etc/config.json KVRAFT_PATH=volume';
const COMMAND = KVRAFT.join(' ');
const LIBRARY = join(dirname(KVRAFT[1] ?? ''), '..');

/** Machines that share a working directory. */
class Site {
  readonly directory = newDirectory();
  readonly #t: TestContext;
  readonly #network = new Network();

  constructor(t: TestContext, ...more: string[]) {
    this.#t = t;
    for (const address of [SERVER, STRANGER, ...more]) this.#network.add(address);
    t.after(() => this.#network[Symbol.dispose]());
  }

  write(name: string, content: object | string): void {
    writeFileSync(
      join(this.directory, name),
      typeof content === 'string' ? content : JSON.stringify(content),
    );
  }

  async run(script: string, address = SERVER): Promise<string> {
    const text = `export HOME=$PWD XDG_CONFIG_HOME=$PWD\n${script.replaceAll(/(?<=^|\s)kvraft /g, `${COMMAND} `)}`;
    const args = this.#network.on(address, ['sh', '-ec', text]);
    return (await promisify(execFile)('ip', args, { cwd: this.directory })).stdout.trim();
  }

  /** Repeats a script until it succeeds. */
  async eventually(script: string, address = SERVER): Promise<void> {
    let cause: unknown;
    const succeeds = () =>
      this.run(script, address).then(
        () => true,
        (error: unknown) => ((cause = error), false),
      );
    await until(script, succeeds).catch(() => assert.fail(String(cause)));
  }

  async start(line: string, ready = /"listening"/, address = SERVER): Promise<Started> {
    const words = line.split(' ').flatMap((word) => (word === 'kvraft' ? KVRAFT : word));
    const started = launch(this.#t, ['ip', ...this.#network.on(address, ['env', ...words])], this.directory);
    await until(line, async () => started.exit !== null || ready.test(started.log)).catch(() => undefined);
    assert.match(started.log, ready);
    return started;
  }

  /** The ports on which the server's machine listens, on any address. */
  async ports(): Promise<number[]> {
    const lines = (await this.run('ss -Hltn')).split('\n');
    return [...new Set(lines.map((line) => Number(/:(\d+) /.exec(line)?.[1])))];
  }

  async attempts(ports: readonly number[], ca = '', from = STRANGER, host = SERVER): Promise<Attempt[]> {
    const script = join(root, 'test', 'support', 'stranger.ts');
    return JSON.parse(
      await this.run(`${process.execPath} ${script} ${host} ${ports.join()} ${ca}`, from),
    ) as Attempt[];
  }

  /** No port serves any request. Each must give its refusal, so that a slow server does not pass. Unlisted ports must be unreachable. */
  async assertClosed(refusals: Readonly<Record<number, RegExp>>, ca = ''): Promise<void> {
    const ports = await this.ports();
    assert.deepEqual(
      Object.keys(refusals).filter((port) => !ports.includes(Number(port))),
      [],
    );
    await until('every port has refused', async () => {
      const attempts = await this.attempts(ports, ca);
      assert.deepEqual(servedOf(attempts), []);
      return ports.every((port) =>
        attempts.some((each) => each.port === port && (refusals[port] ?? /ECONNREFUSED/).test(each.reply)),
      );
    });
  }

  /** Waits until the stranger is served exactly these requests, each as `<port> <request>`. */
  async assertServed(expected: readonly string[]): Promise<void> {
    let served: string[] = [];
    const ports = await this.ports();
    await until('the requests are served', async () => {
      served = servedOf(await this.attempts(ports));
      return expected.every((each) => served.includes(each));
    }).catch(() => undefined);
    assert.deepEqual(served.toSorted(), expected.toSorted());
  }
}

const nameOf = ({ port, request }: Attempt): string => `${port} ${request}`;
const servedOf = (attempts: readonly Attempt[]): string[] =>
  attempts.filter(({ isServed }) => isServed).map(nameOf);
const all = (refusal: RegExp, ...ports: number[]): Record<number, RegExp> =>
  Object.fromEntries(ports.map((port) => [port, refusal]));

const EVERY_PORT = {
  ...{ Id: 0, Hostname: SERVER, ClientPort: 8_000, LogPort: 9_000, HttpPort: 8_100, RpcPort: 8_200 },
  ...{ MemcachedPort: 11_211, EtcdPort: 2_379, RedisPort: 6_379, SentinelPort: 26_379 },
};

const EVERY_REQUEST = Object.entries({
  8_000: ['text get', 'RPC'],
  8_200: ['RPC'],
  9_000: ['peer'],
  8_100: ['HTTP put', 'HTTP status', 'HTTP metrics'],
  11_211: ['memcached set', 'memcached stats', 'memcached binary get'],
  2_379: ['etcd JSON', 'etcd gRPC', 'HTTP metrics'],
  6_379: ['Redis FLUSHALL', 'Redis HELLO', 'Redis AUTH'],
  26_379: ['Redis SENTINEL', 'Redis HELLO', 'Redis AUTH'],
}).flatMap(([port, requests]) => requests.map((request) => `${port} ${request}`));

/** Prints the status of a GET request. */
const get = (url: string): string =>
  `${process.execPath} -e 'fetch("http://${url}").then(async (r) => console.log(r.status, await r.text()))'`;

for (const clientThreads of [0, 1])
  test(
    `every protocol names the remedy, which opens all ports (${clientThreads} client threads)`,
    { skip },
    async (t) => {
      const site = new Site(t);
      site.write('config.json', { clientThreads, servers: [EVERY_PORT] });
      const server = await site.start('kvraft server 0');
      await site.eventually('kvraft put k v --servers localhost:8000');
      const ports = await site.ports();
      await site.assertClosed(all(PROTECTED, ...ports));
      await until('each request gets the remedy', async () => {
        const named = (await site.attempts(ports)).filter(({ reply }) => PROTECTED.test(reply)).map(nameOf);
        return EVERY_REQUEST.every((request) => named.includes(request));
      });
      assert.match(await site.run(get(`${SERVER}:8100/`), STRANGER), /^403 .*protected mode/);
      for (const probe of ['8100/readyz', '8100/livez', '2379/health'])
        assert.match(await site.run(get(`${SERVER}:${probe}`), STRANGER), /^200/);
      await site.run('kvraft probe', STRANGER);

      await server.stop();
      await site.start(`${OFF} kvraft server 0`);
      await site.assertServed(EVERY_REQUEST);
      assert.match(await site.run('kvraft status', STRANGER), /open to the network/);
    },
  );

test(
  'a cluster from init is closed, works with its two files, and opens to the users that init describes',
  { skip },
  async (t) => {
    const site = new Site(t, SECOND, THIRD);
    const printed = await site.run(`kvraft init ${SERVER} ${SECOND} --sentinel`);
    await Promise.all([SERVER, SECOND].map((host, id) => site.start(`kvraft server ${id}`, undefined, host)));
    await site.run('kvraft status --wait');
    await site.assertClosed({ ...all(PROTECTED, 8_000, 8_100, 6_379, 26_379), 9_000: NO_SECRET });

    await site.run('kvraft put greeting hello; kvraft du; kvraft backup one.kvb', THIRD);
    const remote = `kvraft get greeting --servers ${SERVER}:8000`;
    await assert.rejects(site.run(`KVRAFT_CLUSTER_SECRET=${'x'.repeat(32)} ${remote}`, STRANGER), PROTECTED);
    const secret = 'KVRAFT_CLUSTER_SECRET_FILE=cluster-secret';
    assert.equal(await site.run(`${secret} ${remote}`, THIRD), 'hello');
    await site.run(`kvraft member add 2 ${THIRD}`);
    await site.start(`${secret} kvraft server 2 --join ${SERVER}:8000`, undefined, THIRD);

    await assert.rejects(site.run('kvraft auth on', THIRD), /only an administrator can enable/);
    const steps = printed.split('\n').filter((line) => line.includes('$PASSWORD'));
    await site.run(['PASSWORD=secret', ...steps].join('\n'));
    assert.equal(await site.run(`KVRAFT_USER=admin KVRAFT_PASSWORD=secret ${remote}`, STRANGER), 'hello');
    await assert.rejects(site.run('kvraft get greeting'), NO_LOGIN);
    await site.assertClosed({ ...all(NO_LOGIN, 8_000, 8_100, 6_379, 26_379), 9_000: NO_SECRET });

    await site.run('KVRAFT_USER=admin KVRAFT_PASSWORD=secret kvraft auth off');
    await site.run('echo pw | kvraft user add shop');
    await assert.rejects(site.run(`KVRAFT_USER=shop KVRAFT_PASSWORD=pw ${remote}`, STRANGER), PROTECTED);
  },
);

test("a client on a follower's localhost keeps a connection that serves it", { skip }, async (t) => {
  const site = new Site(t, SECOND);
  const hosts = [SERVER, SECOND];
  await site.run(`kvraft init ${hosts.join(' ')}`);
  await Promise.all(hosts.map((host, id) => site.start(`kvraft server ${id}`, undefined, host)));
  await site.run(
    `kvraft status --wait; echo pw | kvraft user add shop; mkdir node_modules; ln -s ${LIBRARY} node_modules/kvraft`,
  );
  site.write(
    'client.mjs',
    `import { connect } from 'kvraft';
    import { setTimeout as sleep } from 'node:timers/promises';
    for (const login of [{}, { user: 'shop', password: 'pw' }]) {
      await using client = await connect({ servers: 'localhost:8000', ...login });
      for (let count = 0; count < 10; count++) await Promise.all([client.put('k', 'v'), client.get('k'), sleep(100)]);
    }`,
  );
  // One of the two is the follower. Administrative requests must reach the leader itself.
  for (const host of hosts) {
    await site.run(`${process.execPath} client.mjs`, host);
    await site.run(
      'KVRAFT_CLUSTER_SECRET_FILE=cluster-secret kvraft upgrade --finish --servers localhost:8000',
      host,
    );
  }
});

test('HTTP refuses a login with the token of the cluster secret', { skip }, async (t) => {
  const site = new Site(t);
  const secret = 's'.repeat(32);
  site.write('config.json', { clusterSecret: secret, servers: [EVERY_PORT] });
  await site.start('kvraft server 0');
  await site.eventually('kvraft put k v');
  const token = `kvraft_cluster_${createHmac('sha256', secret).update('kvraft token').digest('base64url')}`;
  assert.equal(await site.run(`KVRAFT_TOKEN=${token} kvraft get k --servers ${SERVER}:8000`, STRANGER), 'v');
  site.write(
    'login.mjs',
    `const headers = { 'Content-Type': 'application/json' };
    const response = await fetch('http://${SERVER}:8100/v1/login', { method: 'POST', headers, body: '{"token":"${token}"}' });
    console.log(response.status, await response.text());`,
  );
  assert.match(await site.run(`${process.execPath} login.mjs`, STRANGER), /^401 .*protected mode/);
});

/** Prints the token of each request. Port 2380 refuses like an etcd with users, and port 2381 like kvraft in protected mode. */
const OTHER_ETCD = `
  import { createServer } from 'node:http2';
  for (const [port, message] of [[2380, 'etcdserver: permission denied'], [2381, 'kvraft is running in protected mode']])
    createServer().on('stream', (stream, { token }) => {
      console.log('request', port, token);
      stream.resume().respond({ 'content-type': 'application/grpc', 'grpc-status': 7, 'grpc-message': message }, { endStream: true });
    }).listen(port, () => console.log('open', port));`;

test("import etcd sends the cluster secret's token only to this cluster", { skip }, async (t) => {
  const site = new Site(t, SECOND);
  const secret = 's'.repeat(32);
  site.write('config.json', { clusterSecret: secret, servers: [EVERY_PORT] });
  site.write('source.json', {
    path: 'source',
    protectedMode: false,
    servers: [{ ...EVERY_PORT, Hostname: SECOND }],
  });
  site.write('other.mjs', OTHER_ETCD);
  const [other] = await Promise.all([
    site.start(`${process.execPath} other.mjs`, /open 2381/, SECOND),
    site.start('kvraft server 0'),
    site.start('kvraft server 0 --config source.json', undefined, SECOND),
  ]);
  await site.eventually('kvraft put k v --config source.json; kvraft status --wait');
  const command = `kvraft import etcd ${SECOND}:2379 --once`;
  await assert.rejects(site.run(`${command} --to ${SECOND}:2381`, STRANGER));
  await assert.rejects(
    site.run(
      `mkdir empty; cd empty; KVRAFT_CLUSTER_SECRET=${secret} ${command} --to ${SECOND}:2380`,
      STRANGER,
    ),
  );
  await until('both ports have had a request', async () => /request 2381.*request 2380/s.test(other.log));
  assert.doesNotMatch(other.log, /kvraft_cluster_/);
  await site.run(command, STRANGER);
  assert.equal(await site.run('kvraft get k'), 'v');
});

test('servers and monitors without a secret refuse each other until they get one', { skip }, async (t) => {
  const site = new Site(t, SECOND);
  site.write('config.json', {
    engine: 'primary-backup',
    servers: [{ Id: 0, Hostname: SECOND, ClientPort: 8_000, LogPort: 9_000 }],
    monitors: [{ Id: 0, Hostname: SERVER, Port: 9_100 }],
  });
  const start = (variables: string, ready: RegExp) =>
    Promise.all([
      site.start(`${variables} kvraft monitor 0`, ready),
      site.start(`${variables} kvraft server 0`, ready, SECOND),
    ]);
  const refusing = await start('A=1', PROTECTED);
  await site.assertClosed({ 9_100: PROTECTED });
  await Promise.all(refusing.map((each) => each.stop()));
  const secret = `KVRAFT_CLUSTER_SECRET=${'s'.repeat(32)}`;
  await start(secret, /"listening"/);
  await site.eventually(`${secret} kvraft put k v`);
  await site.assertClosed({ 9_100: NO_SECRET });
});

test('a cluster from init --secure needs credentials', { skip }, async (t) => {
  const site = new Site(t);
  await site.run(`kvraft init --secure ${SERVER}`);
  await site.start('kvraft server 0 --config kvraft-cluster/server-0/config.json');
  await site.eventually('kvraft probe --config kvraft-cluster/server-0/config.json');
  const refusals = { ...all(NO_LOGIN, 8_000, 8_100, 2_379, 6_379), 9_000: /certificate required/ };
  await site.assertClosed(refusals, 'kvraft-cluster/server-0/ca.pem');
});

test('adoption does not open a cluster that protected mode has closed', { skip }, async (t) => {
  const site = new Site(t);
  await site.run(`kvraft init ${SERVER}`);
  await site.start('kvraft server 0');
  await site.run('kvraft status --wait');
  await site.run(`kvraft adopt ${SERVER}`);
  await site.assertClosed({ ...all(NO_LOGIN, 8_000, 8_100), 9_000: NO_SECRET });
  assert.match(await site.run(get('localhost:8100/v1/cluster')), /^200/);
  const installed = readFileSync(join(site.directory, 'kvraft-cluster', 'server-0', 'config.json'), 'utf8');
  assert.match(installed, /"addresses": ?\["localhost"\]/);
});

test(
  'upgrade --check names an open server of 0.6.0, which the variable keeps open',
  { skip: skip || whyNotBuildable(RELEASE_6) },
  async (t) => {
    const site = new Site(t);
    site.write('config.json', { servers: [EVERY_PORT] });
    const earlier = join(await releasedBuild(RELEASE_6), 'bin', 'kvraft.js');
    const server = await site.start(`${OFF} ${process.execPath} ${earlier} server 0`);
    await site.eventually('kvraft put k v');
    assert.match(
      await site.run('! kvraft upgrade --check 2>&1'),
      /blocked: .*server 0 will refuse .* 8000.*enable authentication.*\nblocked: .* 9000.*cluster secret/,
    );
    assert.match(await site.run(`${OFF} kvraft upgrade --check 2>&1`), /^ready/m);
    await server.stop();
    await site.start(`${OFF} kvraft server 0`);
    await site.eventually('kvraft get k', STRANGER);
  },
);

test('the local cluster of npm start cannot be reached', { skip }, async (t) => {
  const site = new Site(t);
  site.write('config.json', readFileSync(join(root, 'config.json'), 'utf8'));
  const cluster = await site.start('kvraft cluster --default-ports', /put greeting/);
  try {
    await site.assertClosed({});
  } finally {
    await cluster.stop('SIGINT');
  }
});

for (const line of ['kvraft dev', `${process.execPath} embedded.mjs`])
  test(
    `${line.split(' ')[1]} cannot be reached, and needs its secret even on localhost`,
    { skip },
    async (t) => {
      const site = new Site(t);
      await site.run(`mkdir node_modules; ln -s ${LIBRARY} node_modules/kvraft`);
      site.write(
        'embedded.mjs',
        "await (await import('kvraft')).createServer(); console.log('put greeting'); setInterval(() => {}, 1e6);",
      );
      await site.start(line, /put greeting/);
      await site.assertClosed({});
      await until('the peer port has refused', async () => {
        const attempts = await site.attempts([9_000], '', SERVER, 'localhost');
        assert.deepEqual(servedOf(attempts), []);
        return attempts.some(({ reply }) => NO_SECRET.test(reply));
      });
    },
  );

test('a replica of kvraft/raft needs a secret or the setting', { skip }, async (t) => {
  const site = new Site(t);
  await site.run(`mkdir node_modules; ln -s ${LIBRARY} node_modules/kvraft`);
  site.write(
    'replica.mjs',
    `import { openReplica } from 'kvraft/raft';
    const stateMachine = { apply() {}, snapshot: () => new Uint8Array(), restore() {} };
    await openReplica({ id: 0, servers: [{ id: 0, host: '${SERVER}', port: 9000 }], dataDir: 'data', stateMachine });
    console.log('open');`,
  );
  const replica = await site.start(`${process.execPath} replica.mjs`, /open/);
  await site.assertClosed({ 9_000: PROTECTED });
  await replica.stop();
  await site.start(`${OFF} ${process.execPath} replica.mjs`, /open/);
  await site.assertServed(['9000 peer']);
});

test("the image's single server is closed until it has a password", { skip }, async (t) => {
  const site = new Site(t);
  await site.run('mkdir volume');
  const server = await site.start(`${IMAGE} kvraft server`);
  await site.eventually(`${IMAGE} kvraft put greeting hello; ${IMAGE} kvraft probe`);
  await site.assertClosed({
    ...all(/protected mode.*KVRAFT_PASSWORD=/, 8_000, 8_100, 2_379, 6_379),
    9_000: NO_SECRET,
  });
  await server.stop();
  await site.start(`${IMAGE} KVRAFT_PASSWORD=secret kvraft server`);
  await site.eventually(
    `KVRAFT_USER=default KVRAFT_PASSWORD=secret kvraft get greeting --servers ${SERVER}:8000`,
    STRANGER,
  );
});

for (const [title, port, flags, served, byDefault] of [
  [
    'redis-server in the image is closed until it has a password or the setting',
    6_379,
    '',
    ['Redis FLUSHALL', 'RPC'],
    PROTECTED,
  ],
  ['a Sentinel in the image is open until it has a password or the setting', 26_379, ' --sentinel', [], null],
] as const)
  test(title, { skip }, async (t) => {
    const site = new Site(t);
    const command = `${IMAGE} kvraft redis-server`;
    const requests = [...served, 'Redis HELLO', 'Redis AUTH', 'Redis SENTINEL'];
    for (const [line, refusal] of [
      [command, byDefault],
      [`${command} --requirepass secret`, /NOAUTH/],
      [`${ON} ${command} --protected-mode no`, null],
      [`${OFF} ${command} --protected-mode yes`, PROTECTED],
      [`${OFF} ${command}`, null],
      [`${ON} ${command}`, PROTECTED],
    ] as const) {
      const server = await site.start(line + flags, /Ready to accept/);
      if (refusal === null) await site.assertServed(requests.map((request) => `${port} ${request}`));
      else await site.assertClosed({ [port]: refusal });
      await server.stop();
    }
  });

/** Answers a pod as the Kubernetes API would for a new StatefulSet with one replica. */
const API = `
  import { readFileSync } from 'node:fs';
  import { createServer } from 'node:https';
  const [cert, key] = process.argv.slice(2).map((file) => readFileSync(file));
  createServer({ cert, key }, ({ url }, response) => {
    const isScale = url.endsWith('/scale');
    const missing = { kind: 'Status', details: { name: url.split('/').at(-1) } };
    response.writeHead(isScale ? 200 : 404).end(JSON.stringify(isScale ? { kind: 'Scale', spec: { replicas: 1 } } : missing));
  }).listen(6443, '127.0.0.1', () => console.log('open'));`;

test('a pod without users is closed and ready, and admits the backup', { skip }, async (t) => {
  const site = new Site(t);
  const manifest = (name: string) =>
    parseAllDocuments(readFileSync(join(root, 'deploy', name), 'utf8')).at(-1) ?? assert.fail(name);
  const path = ['spec', 'template', 'metadata', 'annotations', 'kvraft/template'];
  site.write('template.json', manifest('kubernetes.yaml').getIn(path) as string);
  const { cert, key, ca } = await (
    await Authority.create(site.directory)
  ).issue('api', { hosts: ['127.0.0.1'] });
  await site.run(`mkdir account volume; cp ${ca} account/ca.crt; echo token > account/token`);
  site.write('api.mjs', API);
  site.write('secret', 's'.repeat(32));
  await site.start(`${process.execPath} api.mjs ${cert} ${key}`, /open/);
  const variables =
    'KUBERNETES_SERVICE_HOST=127.0.0.1 KUBERNETES_SERVICE_PORT=6443 KVRAFT_CLUSTER_SECRET_FILE=secret KVRAFT_PATH=volume KVRAFT_CONFIG=volume/config.json';
  await site.start(
    `${variables} kvraft pod kvraft-0.kvraft-servers.default.svc --template=template.json --service-account=account`,
  );
  await site.eventually(`${variables} kvraft probe --local`);
  await site.assertClosed({
    ...all(/protected mode.*auth\.enabled.*config\.protectedMode=false/, 8_000, 8_100),
    9_000: NO_SECRET,
  });
  await site.run(
    `KVRAFT_CLUSTER_SECRET=$(cat secret) KVRAFT_SERVERS=${SERVER}:8000 kvraft backup one.kvb`,
    STRANGER,
  );
});
