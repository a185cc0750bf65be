import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Commands, Send } from '../../../api/collections/commands.ts';
import { KvraftError } from '../../../common/errors.ts';
import { silentReporter } from '../../../common/reporter.ts';
import { Spool } from '../../spool.ts';
import { ImportTarget } from '../import-target.ts';
import { encodeCommand, RespReader } from '../resp.ts';
import { Selection } from '../selection.ts';
import { Diverged, incompleteAt, SnapshotNeeded } from './checkpoint.ts';
import { IgnoredWrites } from './ignored-writes.ts';
import { receiveSnapshot } from './snapshot-transfer.ts';
import { StreamApplier } from './stream-applier.ts';
import { translate } from './translate.ts';

async function* chunksOf(text: string, size: number): AsyncGenerator<Buffer, never> {
  for (let at = 0; at < text.length; at += size) yield Buffer.from(text.slice(at, at + size), 'latin1');
  throw new Error('read beyond the end');
}

const encoded = (...lines: string[]): Buffer =>
  Buffer.from(lines.map((line) => encodeCommand(line.split(' '))).join(''));

test('replies and snapshots can be split anywhere', async () => {
  const [reply, mark] = ['\n*3\r\n*2\r\n$3\r\n\n\r\n\r\n*0\r\n$-1\r\n*1\r\n:7\r\n', 'm'.repeat(40)];
  for (let size = 1; size < 110; size++) {
    const [reader, chunks] = [new RespReader(), chunksOf(reply, size)];
    let value;
    while ((value = reader.next()) === undefined) reader.add((await chunks.next()).value);
    assert.deepEqual([value, reader.position], [[['\n\r\n', []], null, [7]], reply.length]);
    for (const [transfer, after] of [
      ['\n\n$5\r\n\nfile', 'next'],
      [`\n$EOF:${mark}\r\n\nfile${mark}`, ''],
    ] as const) {
      const parts: Uint8Array[] = [];
      const rest = await receiveSnapshot(chunksOf(transfer + after, size), {
        write: async (bytes) => void parts.push(bytes),
      });
      assert.equal(String(Buffer.concat(parts)), '\nfile');
      assert.equal(String(rest), after.slice(0, (size - (transfer.length % size)) % size));
    }
  }
});

test('commands are translated, skipped or refused', () => {
  const translated = (line: string, database = 0, chosen: number[] | null = [0, 1]): string =>
    translate(line.split(' '), database, new Selection(chosen))
      .map((write) => `${write.database} ${write.args.join(' ')}`)
      .join('; ');
  for (const [line, expected] of Object.entries({
    'set nx get IFDEQ keepttl get': '0 set nx get',
    'msetex 1 k v ex 100 PXAT 5': '0 SET k v PXAT 5',
    'delex k ifeq v': '0 DEL k',
    'xadd s KEEPREF maxlen = 1 limit 9 1-1 limit 2': '0 xadd s maxlen 1 1-1 limit 2',
    'xdelex s keepref ids 2 1-1 1-2': '0 XDEL s 1-1 1-2',
    'xdelex s acked ids 1 1-1': '0 xdelex s acked ids 1 1-1',
    'xdelex s ids 1 1-1 delref': '0 xdelex s ids 1 1-1 delref',
    'xtrim s acked maxlen = 1 limit 9': '0 xtrim s acked maxlen 1',
    'hsetex h fnx fields 1 a b pxat 5': '0 hsetex h pxat 5 fields 1 a b',
    'hsetex h EX 100 PXAT 5 FIELDS 1 a b': '0 hsetex h PXAT 5 FIELDS 1 a b',
    'hpexpireat h fields 1 a nx 5': '0 hpexpireat h 5 nx fields 1 a',
    'lset l 4294967295 v': '0 lset l -1 v',
    'move k 1': '0 move k 1',
    'move k 2': '0 DEL k',
    'copy a db': '0 copy a db',
    'copy a b replace DB 2': '',
    'swapdb 2 3': '',
  }))
    assert.equal(translated(line), expected);
  assert.equal(translated('flushall async', 5), '0 FLUSHDB; 1 FLUSHDB');
  assert.equal(translated('json.set k $ 1', 5), '');
  for (const line of ['swapdb 1 2', 'move k 0', 'copy a b db 1'])
    assert.throws(() => translated(line, 5), SnapshotNeeded);
  for (const line of ['eval x 0', 'move k 16']) assert.throws(() => translated(line, 0, null), Diverged);
});

test('a block waits for its EXEC, and a relative TTL of Redis 6 does not grow by the lag', async (t) => {
  t.mock.method(Date, 'now', () => 500_000);
  const position = { runId: 'run', replicationId: 'id', offset: 100 };
  const blocks: Commands[] = [];
  const write: Send = async (_, commands) => (
    blocks.push(commands.slice(1)),
    [JSON.stringify(incompleteAt(position))]
  );
  const selection = new Selection([0, 3]);
  const target = new ImportTarget({ send: write, write }, selection);
  await target.begin();
  const send: Send = async () => ['string', 20_000, 50];
  await using commands = new Spool(10);
  const source = { send, write: send, hasExpiryTimes: false, clock: { aheadMs: 0, errorMs: 0 } };
  const ends = { side: source, target, selection, ignored: new IgnoredWrites(), reporter: silentReporter };
  const applier = new StreamApplier({ commands, position }, ends);
  const [start, end] = [encoded('multi', 'select 3', 'setex k 60 v'), encoded('incr n', 'exec')];
  await commands.write(start);
  await applier.apply(Infinity);
  assert.equal(applier.offset, 100);
  for (const bytes of [end, encoded('incr later')]) await commands.write(bytes);
  const offset = 100 + start.length + end.length;
  await applier.apply(offset);
  assert.deepEqual(
    blocks.slice(1).map((block) => block.map((args) => args.join(' '))),
    [['SELECT 3', 'setex k 60 v', 'PEXPIREAT k 520000', 'incr n']],
  );
  assert.deepEqual([target.checkpoint?.offset, target.checkpoint?.database], [offset, 3]);
});

test('a batch is applied once if the session expires before or after it', async () => {
  for (const isApplied of [false, true]) {
    let [checkpoint, attempts, applied] = ['', 0, 0];
    const write: Send = async (_, [head]) => {
      const [name, , next = ''] = head as string[];
      if (name === 'import|begin') return [''];
      if (++attempts > 1 || isApplied) [checkpoint, applied] = [next, applied + 1];
      if (attempts === 1) throw new KvraftError('SESSION_EXPIRED', 'expired', { outcome: 'unknown' });
      return ['OK', 1];
    };
    const target = new ImportTarget(
      { send: async () => [JSON.stringify({ checkpoint })], write },
      new Selection([0]),
    );
    await target.begin();
    await target.advance(incompleteAt({ runId: 'run', replicationId: 'id', offset: 7 }), [['incr', 'n']]);
    assert.deepEqual([applied, target.checkpoint?.offset], [1, 7]);
  }
});

test('a write is ignored only if all of its keys are', () => {
  const ignored = new IgnoredWrites(['beat:*', 'ping']);
  const lines = ['set beat:1 v', 'del ping beat:2', 'mset ping 1 job 2', 'set job ping', 'flushdb'];
  assert.deepEqual(
    lines.filter((line) => ignored.hasWrite({ database: 12, args: line.split(' ') })),
    lines.slice(0, 2),
  );
});
