import assert from 'node:assert/strict';
import { test } from 'node:test';
import { redisStage, type RawRedis } from '#test/support/server/protocols/redis/redis.js';
import { largeCase } from '#test/support/full.js';

const KEYS = Array.from({ length: 40 }, (_, at) => `key:${'long'.repeat(20)}:${at}`).sort();

/** Returns the keys of a whole scan. `send` gets the command for each page. Scans with different `firstCount` share no cursors. */
async function scan(
  firstCount: number,
  send: (command: string, page: number) => Promise<string>,
): Promise<string[]> {
  const found: string[] = [];
  for (let page = 0, cursor = '0'; page === 0 || cursor !== '0'; page++) {
    const words = (await send(`SCAN ${cursor} COUNT ${page === 0 ? firstCount : 3}`, page)).split(' ');
    cursor = words[2] ?? '';
    assert.ok(Number.isSafeInteger(Number(cursor)), words.join(' '));
    found.push(...words.filter((word) => word.startsWith('key:')));
  }
  return found;
}

test('a scan continues on any server, in a block, and after its server has died', largeCase, async (t) => {
  const { open, cluster } = await redisStage(t, 3);
  const clients = [await open(0), await open(1), await open(2)];
  const on = (server: number): RawRedis => clients[server % 3] as RawRedis;
  await on(0).call(['MSET', ...KEYS.flatMap((key) => [key, '1'])]);
  for (const pages of [1, 3, 9])
    assert.deepEqual(
      await scan(pages + 1, (command, page) => on(Math.floor(page / pages)).call(command)),
      KEYS,
    );
  const inBlocks = await scan(1, async (command, page) => {
    await on(page).expect(['MULTI', '+OK'], [command, '+QUEUED']);
    return (await on(page).call('EXEC')).slice('*1 '.length);
  });
  assert.deepEqual(inBlocks, KEYS);
  const leader = await cluster.leader();
  const afterCrash = await scan(3, async (command, page) => {
    if (page < 2) return on(leader).call(command);
    if (page === 2) {
      cluster.crash(leader);
      await on(leader + 1).call(['DEL', ...KEYS.slice(5, 7)]);
    }
    return on(leader + 1).call(command);
  });
  assert.deepEqual(afterCrash, KEYS.toSpliced(6, 1));
  await on(leader + 1).expect(['SCAN 42', '-ERR invalid cursor']);
});

const ONE_PAGE =
  "local page = redis.call('scan', tonumber(ARGV[1]), 'count', ARGV[2]) return {page[1] + 0, page[2]}";

/** Sends a SCAN command as a script, and returns the reply in the form of SCAN. */
async function inScript(redis: RawRedis, name: string, command: string): Promise<string> {
  const [, cursor = '', , count = ''] = command.split(' ');
  return (await redis.call([name, ONE_PAGE, '0', cursor, count])).replace(':', '$ ');
}

test(
  'a scan passes between clients and scripts, on any server and through a failover',
  largeCase,
  async (t) => {
    const { open, cluster } = await redisStage(t, 3);
    const clients = [await open(0), await open(1), await open(2)];
    const on = (server: number): RawRedis => clients[server % 3] as RawRedis;
    await on(0).call(['MSET', ...KEYS.flatMap((key) => [key, '1'])]);
    let firstCount = 0;
    for (const name of ['EVAL', 'EVAL_RO'])
      for (const isScript of [() => true, (page: number) => page % 2 === 1, (page: number) => page > 8]) {
        const send = (command: string, page: number): Promise<string> =>
          isScript(page) ? inScript(on(page), name, command) : on(0).call(command);
        assert.deepEqual(await scan(++firstCount, send), KEYS);
      }
    const inBlocks = await scan(7, async (command, page) => {
      if (page % 2 === 0) return on(page).call(command);
      await on(page).call('MULTI');
      await inScript(on(page), 'EVAL', command);
      return (await on(page).call('EXEC')).slice('*1 '.length).replace(':', '$ ');
    });
    assert.deepEqual(inBlocks, KEYS);
    const leader = await cluster.leader();
    const afterCrash = await scan(8, (command, page) => {
      if (page === 3) cluster.crash(leader);
      return inScript(on(page < 3 ? leader : leader + 1 + (page % 2)), 'EVAL', command);
    });
    assert.deepEqual(afterCrash, KEYS);
  },
);

test("a script's cursor outlasts a restart of the only server", async (t) => {
  const { open, cluster } = await redisStage(t);
  await (await open()).call(['MSET', ...KEYS.flatMap((key) => [key, '1'])]);
  const found = await scan(3, async (command, page) => {
    if (page === 2) {
      cluster.crash(0);
      cluster.restart(0);
      await cluster.leader();
    }
    return inScript(await open(), 'EVAL', command);
  });
  assert.deepEqual(found, KEYS);
});
