/** The installed package on an emulated arm64 processor, beside servers on this machine's own. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { createPrng } from '#dist/base/prng.js';
import { RedisCommands } from '#dist/verification/generators/redis-commands.js';
import { install, pack, run } from '../../support/installed.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster } from '../../support/processes.ts';
import { programFile, whyWithout } from '../../support/programs.ts';
import { RawRedis } from '../../support/server/protocols/redis/redis.ts';

const skip = whyWithout('qemu-aarch64-static', 'node-arm64');
/** Where Debian's cross-compilation packages install the libraries. */
const LIBRARIES = '/usr/aarch64-linux-gnu';
const GROUPS = [
  'string',
  'hash',
  'list',
  'set',
  'sorted-set',
  'stream',
  'bitmap',
  'hyperloglog',
  'geo',
  'scripting',
];

/** Processors can differ in how they round and fuse floating-point operations, and in the sign of NaN. */
const ARITHMETIC = `
  for n = 1, 200 do
    local x = n / 7.3
    local results = {x ^ 1.37, math.sin(x), math.tan(x), math.log(x), math.exp(x), x * x + x, math.random()}
    redis.call('rpush', KEYS[1], struct.pack('ddddddd', unpack(results)))
  end
  local nan = tonumber(ARGV[1]) / tonumber(ARGV[1])
  return redis.call('rpush', KEYS[1], tostring(nan), tostring(-nan), struct.pack('d', nan), cmsgpack.pack(nan))`;

test('an arm64 server computes the same state as others, and opens their data', { skip }, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  const project = await install(
    folder,
    'arm64',
    '--cpu=arm64',
    '--ignore-scripts',
    (await pack(folder)).whole,
  );
  const emulated = join(folder, 'node');
  const command = `${programFile('qemu-aarch64-static')} -L ${LIBRARIES} ${programFile('node-arm64')}`;
  // QEMU refuses a map of the default size. The variable keeps the server from executing Node.js again, outside the emulator.
  const script = `#!/bin/sh\nulimit -v ${64 * 2 ** 20}\nGLIBC_TUNABLES= exec ${command} "$@"\n`;
  writeFileSync(emulated, script, { mode: 0o755 });
  assert.equal(await run(folder, emulated, ['-p', 'process.arch']), 'arm64\n');

  const ports = await freePorts(3);
  const settings = { requestTimeoutMs: 120_000, electionTimeoutMs: 10_000 };
  await using cluster = await ProcessCluster.create(3, settings, (id) => ({ RedisPort: ports[id] }));
  const write = async (id: number, seed: number): Promise<void> => {
    const redis = new RawRedis(ports[id] ?? 0);
    const generator = new RedisCommands(createPrng(seed), { groups: GROUPS, members: 200 });
    const isBlocking = ([name = '', ...args]: string[]): boolean =>
      /^b[lrz]/i.test(name) || args.some((arg) => /^block$/i.test(arg));
    const drawn = Array.from({ length: 2_000 }, () => generator.next()).filter((args) => !isBlocking(args));
    const commands = [...generator.growth(), ...drawn];
    redis.send(...commands);
    for (const _ of commands) await redis.next();
    await redis.expect([['eval', ARITHMETIC, '1', `numbers:${seed}`, '0'], ':204']);
    redis.socket.destroy();
  };
  cluster.startAll();
  await write(await cluster.leader(), 1);
  await cluster.converged();

  await cluster.kill('SIGTERM', 2);
  cluster.node = emulated;
  cluster.builds.set(2, join(project, 'node_modules', 'kvraft'));
  cluster.start(2);
  await cluster.converged(180_000);
  await write(2, 2);
  const { keys } = await cluster.converged(180_000);
  assert.ok(keys > 0);
  assert.equal(cluster.running.length, 3, cluster.logs.get(2));
});
