import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import { limitedCluster, MIB, withoutMemoryGroups as skip } from '../../support/memory-groups.ts';

const WORK = /redisWorkMs/;
const MEMORY = /redisScriptBytesMax|redisRequestMemoryBytesMax/;

const RUNAWAYS: readonly (readonly [source: string, error: RegExp])[] = [
  ['while true do end', WORK],
  ['while true do pcall(function() while true do end end) end', WORK],
  ["local text = 'x' while true do text = text .. text end", new RegExp(`${MEMORY.source}|${WORK.source}`)],
  ['local list = {} for at = 1, 1e9 do list[at] = { at } end', new RegExp(`${MEMORY.source}|${WORK.source}`)],
  ['local function deeper() return 1 + deeper() end return deeper()', /stack overflow/],
  ["local function deeper() string.gsub('a', '.', deeper) end deeper()", /stack limit/],
];

test(
  'a runaway script fails on all servers alike, and causes no election in 256 MiB',
  { skip },
  async (t) => {
    const { cluster, ports, assertAlive } = await limitedCluster(t, 3, 256 * MIB);
    cluster.startAll();
    const { term } = await cluster.settled();
    // Each server answers with the result of its own run.
    const clients = ports.map(({ RedisPort: port }) => new Redis({ port, retryStrategy: () => null }));
    t.after(() => clients.forEach((client) => client.disconnect()));
    for (const [source, error] of RUNAWAYS) {
      const messages = new Set<string>();
      for (const client of clients) {
        const reply = client.eval(`redis.call('incr', 'runs') ${source}`, 0);
        messages.add(String(await reply.catch((failure: unknown) => failure)));
      }
      assert.equal(messages.size, 1, [...messages].join('\n'));
      assert.match([...messages].join(), error, source);
      assertAlive(source);
    }
    // A stack overflow is an ordinary error of Lua, which keeps the writes before it.
    assert.equal(await clients[0]!.get('runs'), '3');
    assert.equal((await cluster.converged()).term, term);
  },
);
