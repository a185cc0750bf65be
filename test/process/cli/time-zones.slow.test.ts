import assert from 'node:assert/strict';
import { test } from 'node:test';
import { kvraftIn, type CommandResult } from '../../support/command.ts';
import { ProcessCluster } from '../../support/processes.ts';

test('a printed time without its zone never means another moment', async () => {
  await using cluster = await ProcessCluster.create(1);
  cluster.startAll();
  const inZone = (TZ: string, ...args: string[]): Promise<CommandResult> =>
    kvraftIn({ env: { TZ } }, ...args, '--config', cluster.configFile);
  const inTokyo = (...args: string[]): Promise<CommandResult> => inZone('Asia/Tokyo', ...args);
  await inTokyo('put', 'a', 'old');
  const { stdout } = await inTokyo('backup', `${cluster.folder}/backup`, '--json');
  const { takenAt: printed } = JSON.parse(stdout) as { takenAt: string };
  await inTokyo('put', 'a', 'new');

  const copied = printed.replace(/Z$/, '');
  for (const args of [
    ['undo', '--prefix', 'a', '--to'],
    ['get', 'a', '--at'],
    ['restore', cluster.folder, '--to'],
  ]) {
    const { code, stderr } = await inTokyo(...args, copied);
    assert.equal(code, 2, stderr);
    assert.ok(stderr.includes(`"${printed}" for UTC, or "${copied}+09:00" for local time`), stderr);
  }
  assert.equal((await inTokyo('get', 'a')).stdout.trim(), 'new');
  assert.equal((await inTokyo('get', 'a', '--at', printed)).stdout.trim(), 'old');
  assert.equal((await inZone('UTC', 'get', 'a', '--at', copied)).stdout.trim(), 'old');
});
