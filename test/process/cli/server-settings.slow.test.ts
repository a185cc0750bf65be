import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, statSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { GLIBC_TUNABLES, SERVER_OPTION } from '#dist/cli/memory/allocator.js';
import { run } from '../../support/installed.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { root } from '../../support/root.ts';

const moduleUrl = (path: string): string => pathToFileURL(join(root, 'dist', path)).href;

/** A preloaded module that records a server's settings when it exits. The version tag depends on V8's flags. */
const PROBE = `
  const { cachedDataVersionTag } = require('node:v8');
  const tag = cachedDataVersionTag();
  if (require('node:worker_threads').isMainThread && process.argv[2] !== 'cluster')
    process.on('exit', () => {
      const settings = { isHeapTuned: cachedDataVersionTag() !== tag, tunables: process.env.GLIBC_TUNABLES, option: process.execArgv.find((each) => each.startsWith('--v8')) };
      require('node:fs').writeFileSync(__dirname + '/settings.json', JSON.stringify(settings));
    });`;

/** Returns an environment that selects this Node.js and preloads the probe. */
function probing(folder: string): NodeJS.ProcessEnv {
  writeFileSync(join(folder, 'probe.cjs'), PROBE);
  return {
    ...process.env,
    GLIBC_TUNABLES: undefined,
    NODE_OPTIONS: `--require ${JSON.stringify(join(folder, 'probe.cjs'))}`,
    PATH: [dirname(node), process.env['PATH']].join(delimiter),
  };
}

const settingsIn = (folder: string): unknown =>
  JSON.parse(readFileSync(join(folder, 'settings.json'), 'utf8'));

const node = process.execPath;
const skip = process.platform !== 'linux' && 'the allocator settings are for Linux';

test('a server gets its settings however it is started', { skip }, async () => {
  for (const [executable, command] of [
    // npm and npx run a link to this file.
    ['command.js', 'server 0'],
    ['command.js', 'cluster'],
    ['kvraft.js', 'server 0'],
  ] as const) {
    await using cluster = await ProcessCluster.create(1);
    const link = join(cluster.folder, 'kvraft');
    symlinkSync(join(root, 'bin', executable), link);
    const env = probing(cluster.folder);
    const child = spawn(link, command.split(' '), { cwd: cluster.folder, env, stdio: 'ignore' });
    const exit = once(child, 'exit');
    try {
      await until('the server leads', async () => (await cluster.status(0))?.role === 'leader');
    } finally {
      child.kill('SIGTERM');
    }
    assert.deepEqual(await exit, [0, null]);
    const expected = {
      isHeapTuned: true,
      tunables: GLIBC_TUNABLES,
      option: SERVER_OPTION,
    };
    assert.deepEqual(settingsIn(cluster.folder), expected, `${executable} ${command}`);
  }
});

test('an embedded server leaves the settings of its host unchanged', { skip }, async () => {
  await using cluster = await ProcessCluster.create(1);
  const { folder, servers } = cluster;
  const program = `
      import { createServer } from '${moduleUrl('index.js')}';
      const server = await createServer({ id: 0, config: ${JSON.stringify({ path: 'data', servers })} });
      await (await server.client()).put('key', 'value');
      await server.close();`;
  writeFileSync(join(folder, 'host.mjs'), program);
  await run(folder, node, ['host.mjs'], probing(folder));
  assert.deepEqual(settingsIn(folder), { isHeapTuned: false });
});

test('Node.js accepts the code cache that a build creates', { skip }, async () => {
  await using cluster = await ProcessCluster.create(1);
  const { folder } = cluster;
  writeFileSync(join(folder, 'code.cjs'), 'exports.answer = () => 42;');
  const program = `(await import('${moduleUrl('cli/serve/code-cache.js')}'))[process.argv[2]](process.argv[3]);`;
  writeFileSync(join(folder, 'call.mjs'), program);
  const call = (name: string): Promise<string> =>
    run(folder, node, ['call.mjs', name, join(folder, 'code.cjs')], { NODE_OPTIONS: '' });
  await call('precompile');
  const cache = join(folder, readdirSync(folder).find((file) => file.endsWith('.cache')) ?? 'no cache');
  utimesSync(cache, 0, 0);
  await call('loadWithCodeCache');
  assert.equal(statSync(cache).mtimeMs, 0, 'the cache was rejected and replaced');
});

test('a command refuses an older Node.js, and names the version that it needs', () => {
  const runAs = (version: string): [number | null, string] => {
    const pretend = `data:text/javascript,Object.defineProperty(process.versions,'node',{value:'${version}'})`;
    const args = ['--import', pretend, join(root, 'bin', 'command.js'), '--version'];
    const { status, stderr } = spawnSync(node, args, { encoding: 'utf8' });
    return [status, stderr];
  };
  for (const version of ['20.19.0', '26.0.9'])
    assert.deepEqual(runAs(version), [2, `kvraft needs Node.js 26.1 or later, but this is ${version}\n`]);
  for (const version of ['26.1.0', '26.10.0', '27.0.0']) assert.deepEqual(runAs(version), [0, '']);
});
