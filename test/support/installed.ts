import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { copyFileSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { RawRedis } from './server/protocols/redis/redis.ts';
import { Program, withoutDelayNotices } from './command.ts';
import { root } from './root.ts';
import { platforms } from './platforms.ts';
import { freePorts } from './ports.ts';
import { ProcessCluster, until } from './processes.ts';

const execute = promisify(execFile);

/** Runs a program to completion and returns its stdout. If it fails, the error includes its output. */
export async function run(
  cwd: string,
  file: string,
  args: readonly string[],
  env: Readonly<Record<string, string | undefined>> = {},
): Promise<string> {
  try {
    return (await execute(file, args, { cwd, env: { ...process.env, ...env } })).stdout;
  } catch (error) {
    const { stdout, stderr } = error as { stdout: string; stderr: string };
    throw new Error(`${file} ${args.join(' ')}\n${stdout}\n${stderr}`, { cause: error });
  }
}

/** Creates a project in the directory, installs the packages with npm, and returns its path. */
export async function install(folder: string, name: string, ...packages: string[]): Promise<string> {
  const project = join(folder, name);
  mkdirSync(project);
  writeFileSync(join(project, 'package.json'), '{ "private": true, "type": "module" }');
  await run(project, 'npm', ['install', '--silent', '--no-audit', '--no-fund', ...packages]);
  return project;
}

/** Packs the full package and the client package into the directory. */
export async function pack(folder: string): Promise<{ readonly whole: string; readonly client: string }> {
  const options = ['--silent', '--ignore-scripts', '--pack-destination', folder];
  await run(root, 'npm', ['pack', ...options, '.', './dist/kvraft-client']);
  const packed = readdirSync(folder).filter((name) => name.endsWith('.tgz'));
  const find = (isClient: boolean): string =>
    join(folder, packed.find((name) => name.startsWith('kvraft-client') === isClient) ?? '');
  return { whole: find(false), client: find(true) };
}

/** Creates a project with only the client package, and a program `client.mjs` that uses it. */
export async function installClient(folder: string, client: string): Promise<string> {
  const project = await install(folder, 'client', client);
  copyFileSync(join(platforms, 'client.mjs'), join(project, 'client.mjs'));
  return project;
}

/**
 * Starts a cluster with a project's `kvraft` on the given Node.js, and runs an application and CLI commands against it.
 */
export async function assertRuns(project: string, application: string): Promise<void> {
  const node = process.execPath;
  const redisPorts = await freePorts(3);
  await using cluster = await ProcessCluster.create(3, {}, (id) => ({ RedisPort: redisPorts[id] }));
  const kvraft = join(project, 'node_modules', '.bin', 'kvraft');
  const config = ['--config', cluster.configFile];
  using servers = new Program(kvraft, ['cluster', ...config], { runtime: node });
  await until(
    'the cluster has started or exited',
    async () => servers.stdout.includes('Ctrl-C') || servers.process.exitCode !== null,
  );
  const environment = { SERVERS: `127.0.0.1:${cluster.address(0).ClientPort}` };
  assert.equal(await run(application, node, ['client.mjs'], environment), 'done\n', servers.stderr);
  // Run the executable through its shebang line, as a shell does.
  const path = { PATH: [dirname(node), process.env['PATH']].join(delimiter) };
  assert.match(await run(project, kvraft, ['put', 'key', 'value', ...config], path), /^OK \d+\n$/);
  assert.equal(await run(project, kvraft, ['get', 'key', ...config], path), 'value');
  // Lua is a file of a dependency, which a server reads only for its first script.
  using redis = new RawRedis(redisPorts[0]!);
  await redis.expect([['eval', 'return 6 * 7', '0'], ':42']);
  servers.process.kill('SIGINT');
  const { code, stderr } = await servers.ended();
  assert.deepEqual([code, withoutDelayNotices(stderr)], [0, '']);
}
