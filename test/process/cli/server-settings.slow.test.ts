import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, statSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { GLIBC_TUNABLES, SERVER_OPTION } from '#dist/cli/memory/allocator.js';
import { run } from '../../support/installed.ts';
import { nodes, skipWithout } from '../../support/platforms.ts';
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

/** Returns an environment that selects a Node.js and preloads the probe. */
function probing(folder: string, node: string): NodeJS.ProcessEnv {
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

for (const { name, file: node } of [{ name: 'this Node.js', file: process.execPath }, ...nodes]) {
  const skip = process.platform === 'linux' ? skipWithout(node) : 'the allocator settings are for Linux';

  test(`a server gets its settings however it is started on ${name}`, { skip }, async () => {
    const canReexec = (await run(root, node, ['-p', "'execve' in process"])).includes('true');
    for (const [executable, command, hasTunables] of [
      // npm and npx run a link to this file.
      ['command.js', 'server 0', canReexec],
      ['command.js', 'cluster', true],
      ['kvraft.js', 'server 0', true],
    ] as const) {
      await using cluster = await ProcessCluster.create(1);
      const link = join(cluster.folder, 'kvraft');
      symlinkSync(join(root, 'bin', executable), link);
      const env = probing(cluster.folder, node);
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
        ...(hasTunables && { tunables: GLIBC_TUNABLES, option: SERVER_OPTION }),
      };
      assert.deepEqual(settingsIn(cluster.folder), expected, `${executable} ${command}`);
    }
  });

  test(`an embedded server leaves the settings of its host unchanged on ${name}`, { skip }, async () => {
    await using cluster = await ProcessCluster.create(1);
    const { folder, servers } = cluster;
    const program = `
      import { createServer } from '${moduleUrl('index.js')}';
      const server = await createServer({ id: 0, config: ${JSON.stringify({ path: 'data', servers })} });
      await (await server.client()).put('key', 'value');
      await server.close();`;
    writeFileSync(join(folder, 'host.mjs'), program);
    await run(folder, node, ['host.mjs'], probing(folder, node));
    assert.deepEqual(settingsIn(folder), { isHeapTuned: false });
  });

  test(`${name} accepts the code cache that a build creates`, { skip }, async () => {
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
}
