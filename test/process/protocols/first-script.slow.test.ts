import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { freePorts } from '../../support/ports.ts';
import { executableOf, ProcessCluster, until } from '../../support/processes.ts';
import { launch, newDirectory } from '../../support/redis-service.ts';
import { root } from '../../support/root.ts';

/** Starts kvraft so that it reports each time that it compiles the Lua module, which is the only one of this size. */
function kvraftWith(onCompile: string, ...args: string[]): string[] {
  const hook = `WebAssembly.Module = new Proxy(WebAssembly.Module, {
    construct(Module, [bytes]) { if (bytes.length > 200000) { ${onCompile} } return new Module(bytes); } });`;
  const url = `data:text/javascript,${encodeURIComponent(hook)}`;
  return [process.execPath, '--import', url, executableOf(root), ...args];
}

const REPORT = "console.error('compiling Lua');";
const compilationsIn = (log: string): number => log.split('compiling Lua').length - 1;

for (const canLoad of [true, false])
  test(`redis-server ${canLoad ? 'loads Lua before it opens its port' : 'starts without Lua'}`, async (t) => {
    const [port = 0] = await freePorts(1);
    const onCompile = canLoad ? REPORT : "throw new Error('out of memory');";
    const command = kvraftWith(onCompile, 'redis-server', '--port', String(port), '--bind', '127.0.0.1');
    const server = launch(t, command, newDirectory());
    assert.ok(await server.ready(), server.log);
    const redis = new Redis({ port, retryStrategy: () => null });
    t.after(() => redis.disconnect());
    assert.equal(await redis.incr('a'), 1);
    if (!canLoad) return assert.match(server.log, /cannot load Lua for a Redis script: out of memory/);
    assert.equal(compilationsIn(server.log), 1);
    assert.equal(await redis.eval("return redis.call('incr', 'a')", 0), 2);
    await server.stop();
    assert.equal(compilationsIn(server.log), 1);
  });

for (const hasRedisPort of [true, false])
  test(`a server ${hasRedisPort ? 'with a Redis port loads' : 'without one does not load'} Lua`, async (t) => {
    const [RedisPort] = await freePorts(1);
    await using cluster = await ProcessCluster.create(1, {}, () => (hasRedisPort ? { RedisPort } : {}));
    const server = launch(
      t,
      kvraftWith(REPORT, 'server', '0', '--config', cluster.configFile),
      cluster.folder,
    );
    await until('the server listens', async () => server.log.includes('listening'));
    await server.stop();
    assert.equal(compilationsIn(server.log), Number(hasRedisPort));
  });
