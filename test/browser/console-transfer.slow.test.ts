/** The console's export, import and restore give the same results as the command line's. */
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { createPrng } from '#dist/base/prng.js';
import { limits } from '#dist/common/limits.js';
import { ConsoleFixture, noBrowser, seen } from '../support/browser.ts';
import { Command } from '../support/command.ts';
import { freePorts } from '../support/ports.ts';
import { assertSameContents, contentsOf, fillRandomly, redisClient } from '../support/redis-data.ts';

const SEED = Number(process.env['KVRAFT_TEST_SEED'] ?? 1);
/** It rounds to the same ten minutes for as long as the test runs. */
const TTL_MS = 3_830_000;

/** The largest values take long on a busy machine. */
const SLOW_MS = 300_000;

const rounded = (ms: number): number => Math.round(ms / 600_000);
const digest = (data: string | Uint8Array): string => hash('sha1', data);

const escaped = (key: Uint8Array): string =>
  Array.from(key, (byte) => `%${byte.toString(16).padStart(2, '0').toUpperCase()}`)
    .join('')
    .replaceAll(/%(2[1789ADE]|2A|3\d|4[1-9A-F]|5[\dAF]|6[1-9A-F]|7[\dAE])/g, decodeURIComponent);

/** The digest of each line of an export, without what depends on the moment of the export. */
const linesOf = (file: string): string[] =>
  readFileSync(file, 'utf8')
    .trimEnd()
    .split('\n')
    .map((line) =>
      digest(
        line
          .replace(/"ttl":(\d+)/, (_, ms) => `"ttl":${rounded(Number(ms))}`)
          .replace(/"exportedAt":\d+/, '"exportedAt":0')
          .replaceAll(/"\d+"(,"\d+"\])/g, (row, end: string) => (line.includes('"stream"') ? end : row)),
      ),
    );

test(
  'keys of every type and size survive the console as they do the command line',
  { skip: noBrowser },
  async (t) => {
    const [RedisPort = 0, EtcdPort = 0] = await freePorts(2);
    await using fixture = await ConsoleFixture.open(1, {}, () => ({ RedisPort, EtcdPort }));
    const { client, cluster } = fixture;
    const redis = redisClient(t, RedisPort);
    const ok = async (...args: string[]): Promise<void> => {
      const { code, stderr } = await new Command(...args, '--config', cluster.configFile).ended(SLOW_MS);
      assert.equal(code, 0, stderr);
    };

    const prng = createPrng(SEED);
    const random = (length: number): Buffer =>
      Buffer.alloc(length, Buffer.from(Array.from({ length: 8_191 }, () => prng.below(256))));
    const inRedis = (name: string | Buffer): Buffer =>
      Buffer.concat([Buffer.from('redis/0/'), Buffer.from(name)]);
    // Each byte of the longest name needs an escape in a URL, and the longest element exceeds a request as JSON text.
    const longest = Buffer.from(random(8_192).map((byte) => byte | 0x80));
    const [ofEtcd, ofClient] = [Buffer.from('etcd/'.padEnd(4_000, 'é')), random(limits.keyBytesMax)];
    await fillRandomly(redis, SEED);
    await redis.set(longest, random(1_200_000), 'PX', TTL_MS);
    await redis.set('largest', random(limits.valueBytesCeiling));
    await redis.rpush('controls', Buffer.alloc(limits.valueBytesCeiling, '\x01abc'), '');
    await redis.hset('fields', 'expires', random(20), 'stays', '');
    await redis.call('HPEXPIRE', 'fields', TTL_MS, 'FIELDS', 1, 'expires');
    await redis.pexpire('large:zset', TTL_MS);
    await client.put(ofClient, random(limits.valueBytesMax), { flags: 2 ** 32 - 1, ttl: TTL_MS });
    await Promise.all(
      Array.from({ length: 1_100 }, (_, at) => client.put(`small/${at}`, random(at % 9), { flags: at })),
    );
    const body = JSON.stringify({
      key: ofEtcd.toString('base64'),
      value: random(1_500_000).toString('base64'),
    });
    assert.ok((await fetch(`http://127.0.0.1:${EtcdPort}/v3/kv/put`, { method: 'POST', body })).ok);

    const state = async (): Promise<Record<string, unknown>> => {
      const all: Record<string, unknown> = {};
      for await (const { keyBytes, value, flags, ttl } of client.range({ prefix: '' }))
        all[escaped(keyBytes)] = [digest(value), flags, ttl && rounded(ttl)];
      for (const [name, content] of Object.entries(await contentsOf(redis)))
        all[`Redis ${name}`] = digest(JSON.stringify(content));
      const times = (await redis.call('HPTTL', 'fields', 'FIELDS', 2, 'expires', 'stays')) as number[];
      return { ...all, times: times.map((ms) => (ms < 0 ? ms : rounded(ms))) };
    };
    const original = await state();

    const page = await fixture.page(0, '#/keys');
    page.setDefaultTimeout(SLOW_MS);
    const dialog = page.getByRole('dialog');
    const press = (name: string | RegExp, within = page.locator('main')) =>
      within.getByRole('button', { name, exact: true }).first().click();

    await t.test('export, deletion and import', async () => {
      const [ofConsole, ofCommand] = [
        join(cluster.folder, 'console.jsonl'),
        join(cluster.folder, 'command.jsonl'),
      ];
      await press('Export');
      const download = page.waitForEvent('download');
      await press('Export', dialog);
      await (await download).saveAs(ofConsole);
      await ok('export', ofCommand);
      assert.deepEqual(linesOf(ofConsole), linesOf(ofCommand));

      const { keys } = await client.status();
      await press('Delete all');
      await dialog.getByLabel(`Type ${keys} to confirm`).fill(String(keys));
      await press(/^Delete [\d,]+ keys$/, dialog);
      await seen(page, 'keys deleted.');
      assert.equal(await client.get(ofClient), null);
      await press('Import');
      await dialog.getByLabel('File', { exact: true }).setInputFiles(ofConsole);
      await press('Import', dialog);
      const result = page.getByText(/^Loaded/).or(dialog.getByRole('alert'));
      assert.match(await result.innerText(), /^Loaded \d+ lines of console.jsonl\.$/);
      assertSameContents(await state(), original);

      await ok('delete', '--all');
      await ok('load', ofCommand);
      assertSameContents(await state(), original);
    });

    await t.test('deletion and restore', async () => {
      const types = ['string', 'hash', 'list', 'set', 'zset', 'stream'].map((type) => `large:${type}`);
      const keys = [
        ...[...types, longest, 'largest', 'controls', 'fields', 'empty'].map(inRedis),
        ofEtcd,
        ofClient,
      ];
      for (const key of keys) {
        await page.goto('about:blank');
        await page.goto(`${fixture.address(0)}#/keys?key=${escaped(key)}`);
        await press(/^Delete( key)?$/, page.getByRole('article'));
        await press('Delete', dialog);
        await seen(page, 'This key does not exist');
        assert.equal(await client.get(key), null);
        await press('Restore');
        await seen(page, 'Restored the value');
      }
      assertSameContents(await state(), original);

      const { version } = await client.status();
      for (const key of keys) await client.delete(key);
      await ok('undo', '--prefix', '', '--to', String(version));
      assertSameContents(await state(), original);
    });

    await t.test('a Redis string above the limits of plain keys can be edited', async () => {
      const name = 'k'.repeat(400);
      await redis.set(name, 'old', 'PX', TTL_MS);
      await page.goto(`${fixture.address(0)}#/keys?key=${escaped(inRedis(name))}`);
      await page.getByRole('tabpanel').getByText('old').waitFor();
      await press('Edit');
      await page.getByRole('textbox', { name: 'Value' }).fill('new');
      await press('Save');
      await page.getByRole('tabpanel').getByText('new').waitFor();
      const buffer = random(1_200_000);
      await page
        .getByLabel('Replace with file')
        .setInputFiles({ name: 'large', mimeType: 'text/plain', buffer });
      await seen(page, 'Replaced the value');
      assert.deepEqual(
        [digest((await redis.getBuffer(name))!), rounded(await redis.pttl(name))],
        [digest(buffer), 6],
      );
    });
  },
);
