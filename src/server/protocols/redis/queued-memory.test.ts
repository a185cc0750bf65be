import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { MemoryAccount } from '../../../common/memory-account.ts';
import { CLOSED, redisStage } from '#test/support/server/protocols/redis/redis.js';
import { largeCase } from '#test/support/full.js';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

function heapBytes(): number {
  collectGarbage();
  return process.memoryUsage().heapUsed;
}

/** Long enough for V8 to make it a slice of its input. */
const KEY = 'k'.repeat(16);

for (const [padding, command, count] of [
  ['an empty line', `*2\r\n$3\r\nGET\r\n$16\r\n${KEY}\r\n${' '.repeat(1_000)}\r\n`, 20_000],
  ['the spaces in an inline command', `GET ${KEY}${' '.repeat(60_000)}\r\n`, 100],
] as const) {
  test(`a queued command does not keep ${padding} in memory, which no limit counts`, largeCase, async (t) => {
    const client = await (await redisStage(t)).open();
    const input = Buffer.from(command.repeat(count));
    await client.expect(['MULTI', '+OK']);
    const before = heapBytes();
    client.socket.write(input);
    for (let left = count; left > 0; left--) assert.equal(await client.next(), '+QUEUED');
    const grownBytes = heapBytes() - before;
    assert(grownBytes < input.length / 2, `${grownBytes} bytes for an input of ${input.length}`);
  });
}

test('a dropped reply is an error, or closes the connection if it was to change its state', async (t) => {
  const client = await (await redisStage(t)).open();
  for (const _ of [1, 2]) await client.call(['RPUSH', 'list', 'v'.repeat(600_000)]);
  t.mock.method(MemoryAccount.prototype, 'isOverrunBy', () => true);
  const execute = async (...commands: string[]): Promise<string> => {
    for (const command of ['MULTI', 'INCR n', 'LRANGE list 0 -1', ...commands]) await client.call(command);
    return client.call('EXEC');
  };
  assert.match(await execute(), /^-ERR the command was executed/);
  assert.equal(await execute('SELECT 1'), CLOSED);
});
