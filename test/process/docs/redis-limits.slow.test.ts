/** Checks the size limits in the table of docs/redis.md at each limit and just above it, with the figures from the table. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { type RawRedis, redisStage } from '../../support/server/protocols/redis/redis.ts';

const UNITS: Readonly<Record<string, number>> = { KiB: 1024, MiB: 1024 * 1024 };

const manual = readFileSync(new URL('../../../../docs/redis.md', import.meta.url), 'utf8');
const table = /^## Limits\n[^]*?^((?:\|.*\n)+)/m.exec(manual)?.[1] ?? '';

/** The figures in the row with this name. */
function figuresOf(name: string): number[] {
  const row = table.split('\n').find((line) => line.split('|')[1]?.trim() === name);
  return [...(row ?? assert.fail(`no row "${name}"`)).matchAll(/(\d+(?:,\d{3})*)(?: (KiB|MiB))?/g)].map(
    ([, digits = '', unit = '']) => Number(digits.replaceAll(',', '')) * (UNITS[unit] ?? 1),
  );
}

const text = (length: number): string => 'x'.repeat(length);

/** Sends a request of a size, and returns the first reply. */
type Probe = (redis: RawRedis, size: number) => Promise<string>;

/** For each row, a probe for each of its first figures. */
const probes: Readonly<Record<string, readonly Probe[]>> = {
  key: [
    async (redis, size) => {
      await redis.call('SELECT 15');
      return redis.call(['SET', text(size), 'v']);
    },
  ],
  'argument, such as a string or an element': [(redis, size) => redis.call(['RPUSH', 'list', text(size)])],
  'string that APPEND or SETRANGE has grown': [(redis, size) => redis.call(`SETRANGE grown ${size - 1} x`)],
  'entry of a stream': [
    (redis, size) => redis.call(['XADD', 'stream', '*', text(size >>> 1), text(size - (size >>> 1))]),
  ],
  'channel name': [(redis, size) => redis.call(['SUBSCRIBE', text(size)])],
  'pattern of a subscription': [(redis, size) => redis.call(['PSUBSCRIBE', text(size)])],
  'inline command': [
    (redis, size) => {
      redis.socket.write(`${'EXISTS'.padEnd(size - 1)}k\n`);
      return redis.next();
    },
  ],
};

for (const [name, row] of Object.entries(probes))
  for (const [at, probe] of row.entries())
    test(`figure ${at + 1} of the limit "${name}" is exact`, async (t) => {
      const { open } = await redisStage(t);
      const limit = figuresOf(name)[at] as number;
      assert.match((await probe(await open(), limit + 1)).slice(0, 200), /^-/);
      assert.match((await probe(await open(), limit)).slice(0, 200), /^[+:$*]/);
    });
