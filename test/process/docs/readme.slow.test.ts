import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { after, before, test } from 'node:test';
import { promisify } from 'node:util';
import { commandIn, type Program } from '../../support/command.ts';
import { blocks, createProject } from '../../support/pages.ts';
import { root } from '../../support/root.ts';
import { freePorts } from '../../support/ports.ts';
import { withElapsedTtl } from '../../support/printed-session.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { programFile, whyWithout } from '../../support/programs.ts';
import { TextClient } from '../../support/text-client.ts';

const run = promisify(execFile);

const README = 'README.md';

/** The programs in docs/libraries.md that import this module. Its other blocks are fragments. */
const libraryPrograms = (module: string): string[] =>
  blocks('js', 'docs/libraries.md').filter((program) => program.includes(`from '${module}';`));

const example = (path: string): string => readFileSync(join(root, 'examples', path), 'utf8');

const typedPrograms = [
  ...blocks('js', README, 'docs/client.md'),
  ...libraryPrograms('kvraft'),
  ...blocks('js', 'docs/testing.md'),
];

/** A project in which kvraft is installed. */
let project: string;
before(() => {
  project = createProject();
});
after(() => rmSync(project, { recursive: true, force: true }));

async function startCluster(): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.create(3);
  cluster.startAll();
  await cluster.leader();
  return cluster;
}

/** Replaces the documented ports with those of the test cluster. */
function withPorts(text: string, cluster: ProcessCluster): string {
  return text.replaceAll(/\b(localhost:)?([89]00[012])\b/g, (_, host: string | undefined, port: string) => {
    const { ClientPort, LogPort } = cluster.address(Number(port) % 10);
    return `${host ?? ''}${port.startsWith('8') ? ClientPort : LogPort}`;
  });
}

test('every program in the documentation runs and prints the documented output', async () => {
  const programs = [...typedPrograms, ...libraryPrograms('kvraft/raft'), example('raw-node.mjs')];
  assert.ok(programs.length >= 7);
  const cluster = await startCluster();
  const ports = await freePorts(3);
  try {
    for (const [at, program] of programs.entries()) {
      // A program that embeds a server replaces one of the running servers.
      if (program.includes('createServer({')) await cluster.kill('SIGTERM', 0);
      const file = join(project, `program-${at}.mjs`);
      const text = withPorts(program, cluster)
        .replaceAll("'./data'", `'${cluster.folder}/data'`)
        .replaceAll(/\b700([012])\b/g, (_, id: string) => String(ports[Number(id)]));
      writeFileSync(file, text);
      // Without this, a test runner in the program would report to the runner of this test.
      const { NODE_TEST_CONTEXT: _, ...env } = process.env;
      // A server without a configuration needs a fresh working directory.
      const cwd = program.includes('createServer()') ? project : cluster.folder;
      const { stdout } = await run(process.execPath, ['--test-reporter=tap', file], {
        cwd,
        timeout: 60_000,
        env,
      });
      const printed = [...program.matchAll(/\/\/ → (.*)$/gm)].map(([, line]) => `${line}\n`).join('');
      if (program.includes("'node:test'")) assert.match(stdout, /^# fail 0$/m);
      else assert.equal(stdout, printed, program);
    }
  } finally {
    await cluster[Symbol.asyncDispose]();
  }
});

test('every documented client program type-checks as strict TypeScript', async () => {
  const recipes = readdirSync(join(root, 'examples', 'recipes')).map((name) => example(`recipes/${name}`));
  const names = [...typedPrograms, ...recipes].map((program, at) => {
    writeFileSync(join(project, `typed-${at}.mts`), program);
    return `typed-${at}.mts`;
  });
  const options = { strict: true, module: 'nodenext', noEmit: true, skipLibCheck: true, types: ['node'] };
  const typeRoots = [join(root, 'node_modules', '@types')];
  const config = { compilerOptions: { ...options, typeRoots }, files: names };
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify(config));
  const tsc = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
  await run(process.execPath, [tsc, '-p', project]).catch(({ stdout }: { stdout: string }) =>
    assert.fail(stdout),
  );
});

test('the documented test exits instead of hanging when it fails', async () => {
  const [program = ''] = blocks('js', 'docs/testing.md');
  const failing = program.replace("?.string(), 'value'", "?.string(), 'another'");
  assert.notEqual(failing, program);
  const file = join(project, 'failing.mjs');
  writeFileSync(file, failing);
  const { NODE_TEST_CONTEXT: _, ...env } = process.env;
  await assert.rejects(run(process.execPath, [file], { timeout: 30_000, env }), { code: 1, killed: false });
});

/** Shell functions that run the build under test, and the other stores' clients as on a terminal. */
const prelude = (session: string): string =>
  [
    `npx() { shift; "${process.execPath}" "${join(root, 'bin', 'kvraft.js')}" "$@"; }`,
    ...(session.includes('$ etcdctl')
      ? [`etcdctl() { "${programFile('etcdctl')}" --command-timeout=60s "$@"; }`]
      : []),
    ...(session.includes('$ redis-cli')
      ? [`redis-cli() { "${join(dirname(programFile('redis-server')), 'redis-cli')}" --no-raw "$@"; }`]
      : []),
  ].join('\n');

/** Runs the commands of a `console` block, and compares their output with the block's. */
async function runSession(session: string, cwd: string): Promise<void> {
  for (const step of session.split(/^\$ /m).slice(1)) {
    const [command = ''] = step.split('\n');
    const expected = step.slice(command.length + 1);
    const script = `${prelude(session)}\n{ ${command}\n} 2>&1 || true`;
    const { stdout } = await run('bash', ['-c', script], { cwd, timeout: 60_000 });
    const shown = stdout === '' || stdout.endsWith('\n') ? stdout : `${stdout}\n`;
    assert.equal(shown, expected, command);
  }
}

/** Sends the requests of an `nc` session, and compares the replies with the session's. */
async function runTextSession(session: string, cluster: ProcessCluster): Promise<void> {
  const client = await TextClient.connect(cluster.address(0).ClientPort);
  try {
    const lines = session.trimEnd().split('\n').slice(1);
    const startMs = performance.now();
    while (lines.length > 0) {
      const request = lines.shift() ?? '';
      const value = /^(set|cas) /.test(request) ? `${lines.shift()}\r\n` : '';
      const reply = await client.send(`${request}\r\n${value}`);
      assert.equal(reply.line, withElapsedTtl(lines.shift() ?? '', reply.line, startMs), request);
      if (reply.value !== null) assert.equal(reply.value.toString(), lines.shift(), request);
    }
  } finally {
    client.close();
  }
}

/** The block of the README that contains this text. */
const readmeBlock = (language: string, text: string): string =>
  blocks(language, README).find((block) => block.includes(text)) ?? assert.fail(text);

test('every documented command prints the documented output', async () => {
  const sessions = blocks('console', README, 'docs/command-line.md');
  assert.ok(sessions.length > 1);
  for (const session of sessions.filter((block) => block.startsWith('$ npx kvraft'))) {
    await using cluster = await startCluster();
    await runSession(session, cluster.folder);
  }
});

test('the documented text protocol session gets the documented replies', async () => {
  const [session = ''] = blocks('console', 'docs/text-protocol.md');
  await using cluster = await startCluster();
  await runTextSession(session, cluster);
});

test("the README's text protocol session gets its versions after the README's program", async () => {
  await using cluster = await startCluster();
  const file = join(project, 'hello.mjs');
  writeFileSync(file, withPorts(readmeBlock('js', 'db.append'), cluster));
  assert.equal((await run(process.execPath, [file], { timeout: 60_000 })).stdout, 'hello, world\n');
  await runTextSession(readmeBlock('console', '$ nc localhost 8000'), cluster);
});

test(
  "the README's etcdctl session prints the documented output",
  { skip: whyWithout('etcdctl') },
  async () => {
    await using cluster = await ProcessCluster.create({ size: 3, ports: ['EtcdPort'] });
    cluster.startAll();
    await cluster.leader();
    const session = readmeBlock('console', '$ etcdctl --endpoints localhost:8700');
    await runSession(session.replace(':8700', `:${cluster.address(0).EtcdPort}`), cluster.folder);
  },
);

test("the README's Redis servers form a cluster", { skip: whyWithout('redis-server') }, async () => {
  const ports = await freePorts(3);
  const withFreePorts = (text: string): string =>
    text.replaceAll(/\b638([012])\b/g, (_, at: string) => String(ports[Number(at)]));
  const [prepare = '', ...starts] = withFreePorts(readmeBlock('sh', 'redis-server')).trimEnd().split('\n');
  const session = withFreePorts(readmeBlock('console', '$ redis-cli'));
  const cwd = createProject();
  const servers: Program[] = [];
  try {
    // The clone has this file, which these servers must ignore.
    writeFileSync(join(cwd, 'config.json'), readFileSync(join(root, 'config.json')));
    await run('bash', ['-c', prepare], { cwd });
    for (const line of starts)
      servers.push(commandIn({ cwd }, ...line.replace('npx kvraft ', '').split(' ')));
    await until('both replicas are online', async () => {
      for (const server of servers)
        assert.equal(server.process.exitCode, null, server.stdout + server.stderr);
      const script = `${prelude(session)}\nredis-cli -p ${ports[0]} info replication || true`;
      return (await run('bash', ['-c', script])).stdout.match(/state=online/g)?.length === 2;
    });
    await runSession(session, cwd);
  } finally {
    for (const server of servers) server[Symbol.dispose]();
    await Promise.all(servers.map((server) => server.ended()));
    rmSync(cwd, { recursive: true, force: true });
  }
});
