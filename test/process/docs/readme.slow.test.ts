import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { promisify } from 'node:util';
import { blocks, createProject } from '../../support/pages.ts';
import { root } from '../../support/root.ts';
import { freePorts } from '../../support/ports.ts';
import { withElapsedTtl } from '../../support/printed-session.ts';
import { ProcessCluster } from '../../support/processes.ts';
import { TextClient } from '../../support/text-client.ts';

const run = promisify(execFile);

const README = 'README.md';
const typedPages = [README, 'docs/client.md', 'docs/embedding.md', 'docs/testing.md'];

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
  const programs = blocks('js', ...typedPages, 'docs/raft-library.md');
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
      const { stdout } = await run(process.execPath, [file], { cwd, timeout: 60_000, env });
      const printed = [...program.matchAll(/\/\/ → (.*)$/gm)].map(([, line]) => `${line}\n`).join('');
      if (program.includes("'node:test'")) assert.match(stdout, /^# fail 0$/m);
      else assert.equal(stdout, printed, program);
    }
  } finally {
    await cluster[Symbol.asyncDispose]();
  }
});

test('every documented client program type-checks as strict TypeScript', async () => {
  const names = blocks('js', ...typedPages, 'docs/recipes.md').map((program, at) => {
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

test('every documented command prints the documented output', async () => {
  const sessions = blocks('console', README, 'docs/command-line.md');
  assert.ok(sessions.length > 1);
  const kvraft = `npx() { shift; ${process.execPath} ${join(root, 'bin', 'kvraft.js')} "$@"; }`;
  for (const session of sessions.filter((block) => block.startsWith('$ npx kvraft'))) {
    const cluster = await startCluster();
    try {
      for (const step of session.split(/^\$ /m).slice(1)) {
        const [command = ''] = step.split('\n');
        const expected = step.slice(command.length + 1);
        const script = `${kvraft}\n{ ${command}\n} 2>&1 || true`;
        const { stdout } = await run('bash', ['-c', script], { cwd: cluster.folder, timeout: 60_000 });
        const shown = stdout === '' || stdout.endsWith('\n') ? stdout : `${stdout}\n`;
        assert.equal(shown, expected, command);
      }
    } finally {
      await cluster[Symbol.asyncDispose]();
    }
  }
});

test('the documented text protocol session gets the documented replies', async () => {
  const [session = ''] = blocks('console', 'docs/text-protocol.md');
  const cluster = await startCluster();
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
    await cluster[Symbol.asyncDispose]();
  }
});
