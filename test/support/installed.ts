import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { copyFileSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { Program } from './command.ts';
import { root } from './root.ts';
import { platforms } from './platforms.ts';
import { ProcessCluster, until } from './processes.ts';

const execute = promisify(execFile);

/** Runs a program to its end and gives what it prints; where it fails, the error has all of that. */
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

/** Makes a project in the folder in which npm installs these; gives its path. */
export async function install(folder: string, name: string, ...packages: string[]): Promise<string> {
  const project = join(folder, name);
  mkdirSync(project);
  writeFileSync(join(project, 'package.json'), '{ "private": true, "type": "module" }');
  await run(project, 'npm', ['install', '--silent', '--no-audit', '--no-fund', ...packages]);
  return project;
}

/** Packs what is published into the folder: the whole, and the client alone. */
export async function pack(folder: string): Promise<{ readonly whole: string; readonly client: string }> {
  const options = ['--silent', '--ignore-scripts', '--pack-destination', folder];
  await run(root, 'npm', ['pack', ...options, '.', './dist/kvraft-client']);
  const packed = readdirSync(folder).filter((name) => name.endsWith('.tgz'));
  const find = (isClient: boolean): string =>
    join(folder, packed.find((name) => name.startsWith('kvraft-client') === isClient) ?? '');
  return { whole: find(false), client: find(true) };
}

/** A project that has the client alone, and a program that uses it: `client.mjs`. */
export async function installClient(folder: string, client: string): Promise<string> {
  const project = await install(folder, 'client', client);
  copyFileSync(join(platforms, 'client.mjs'), join(project, 'client.mjs'));
  return project;
}

/** Has the command of a project run a cluster on a Node.js, and an application and further commands use that. */
export async function assertRuns(project: string, application: string, node: string): Promise<void> {
  await using cluster = await ProcessCluster.create(3);
  const kvraft = join(project, 'node_modules', '.bin', 'kvraft');
  const config = ['--config', cluster.configFile];
  using servers = new Program(kvraft, ['cluster', ...config], { runtime: node });
  await until(
    'it greets, or has ended',
    async () => servers.stdout.includes('Ctrl-C') || servers.process.exitCode !== null,
  );
  const environment = { SERVERS: `127.0.0.1:${cluster.address(0).ClientPort}` };
  assert.equal(await run(application, node, ['client.mjs'], environment), 'done\n', servers.stderr);
  // As a shell calls it.
  const path = { PATH: [dirname(node), process.env['PATH']].join(delimiter) };
  assert.match(await run(project, kvraft, ['put', 'key', 'value', ...config], path), /^OK \d+\n$/);
  assert.equal(await run(project, kvraft, ['get', 'key', ...config], path), 'value');
  servers.process.kill('SIGINT');
  const { code, stderr } = await servers.ended();
  assert.deepEqual([code, stderr], [0, '']);
}
