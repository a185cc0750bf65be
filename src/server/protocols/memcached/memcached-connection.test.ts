import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../../common/errors.ts';
import { Admission } from '../../listeners/admission.ts';
import { MemcachedBench as Bench } from '#test/support/server/protocols/memcached/memcached.js';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';

const unknown = new KvraftError('TIMEOUT', 'no majority', { outcome: 'unknown' });
const notApplied = new KvraftError('OVERLOADED', 'too much to do', { outcome: 'not-applied' });

test('requests that arrive together form one batch of writes and one read, with batched replies', () => {
  const bench = new Bench();
  bench.send('set a 1 0 1\r\nx\r\nset b 2 0 1\r\ny\r\nget a b c\r\nversion\r\nget a\r\n');
  assert.deepEqual(bench.service.waitingWrites, [2]);
  const received = bench.settle();
  assert.equal(
    received,
    'STORED\r\nSTORED\r\nVALUE a 1 1\r\nx\r\nVALUE b 2 1\r\ny\r\nEND\r\n' +
      'VERSION 1.6.18\r\nVALUE a 1 1\r\nx\r\nEND\r\n',
  );
  assert.equal(bench.stream.writes, 2, 'one write for the replies to the writes, and one for the reads');
});

test('an operation that returns a value is written separately, so that later requests do not affect its reply', () => {
  const bench = new Bench();
  bench.ask('set a 0 0 1\r\n1\r\n');
  bench.send('gat 100 a\r\nset a 0 0 1\r\n2\r\ngat 0 a b\r\n');
  assert.deepEqual(bench.service.waitingWrites, [1]);
  assert.equal(bench.settle(), 'VALUE a 0 1\r\n1\r\nEND\r\nSTORED\r\nVALUE a 0 1\r\n2\r\nEND\r\n');
});

test('a key that a request returns and expires is returned only once', () => {
  const bench = new Bench();
  bench.ask('set a 0 0 1\r\n1\r\n');
  assert.equal(bench.ask('gat -1 a a\r\n'), 'VALUE a 0 1\r\n1\r\nEND\r\n');
  bench.ask('set a 0 0 1\r\n1\r\n');
  assert.equal(bench.ask('ma a T-1 t v\r\nma a\r\n'), 'VA 1 t0\r\n2\r\nNF\r\n');
});

test('a key is returned by the request that expires it, even in the millisecond in which other keys expired', () => {
  const bench = new Bench();
  bench.ask('set a 0 0 1\r\n1\r\nset b 0 -1 1\r\n2\r\n');
  bench.service.expire();
  assert.equal(bench.ask('gat -1 a a\r\n'), 'VALUE a 0 1\r\n1\r\nEND\r\n');
  bench.ask('set a 0 0 1\r\n1\r\n');
  assert.equal(bench.ask('mg a T-1 v\r\nmg a v\r\n'), 'VA 1\r\n1\r\nEN\r\n');
});

test('each large value that is returned starts a new group, because its operation may wait for another log entry', () => {
  const bench = new Bench();
  bench.ask('set short 0 0 1\r\n1\r\n');
  bench.ask(`set long 0 0 70000\r\n${'x'.repeat(70_000)}\r\n`);
  bench.send('gat 100 short short long long short\r\n');
  const groups: number[] = [];
  while (!bench.service.isIdle) {
    groups.push(...bench.service.waitingWrites);
    bench.service.finishOne();
    bench.stream.take();
  }
  assert.deepEqual(groups, [2, 1, 2]);
});

test('a partly failed retrieval is reported as an error, not as misses', () => {
  const bench = new Bench({ unsentBytesMax: 1_000 });
  bench.ask(`set a 0 0 900\r\n${'x'.repeat(900)}\r\n`);
  bench.stream.stalled = true;
  bench.send('get a a b\r\nget b\r\n');
  bench.service.finishOne();
  bench.stream.stalled = false;
  bench.stream.drain(bench.connection);
  assert.equal(bench.service.waitingReads, 1, 'the rest is read when there is capacity');
  bench.service.failOne(notApplied);
  assert.equal(
    bench.settle().replace(/VALUE a 0 900\r\nx*\r\n/g, 'A '),
    'A A SERVER_ERROR not executed (OVERLOADED)\r\nSERVER_ERROR not executed (OVERLOADED)\r\n',
  );
});

test('after a write with an unknown outcome, nothing more executes and the connection closes', () => {
  const bench = new Bench();
  bench.send('set a 0 0 1\r\nx\r\n');
  bench.send('set b 0 0 1\r\nx\r\nget b\r\n');
  bench.service.failOne(unknown);
  assert.match(bench.settle(), /^SERVER_ERROR unknown outcome \(TIMEOUT\).*\r\n$/);
  assert.equal(bench.stream.ended, true);
  assert.equal(bench.service.get('b'), undefined);
});

test('the connection continues after a write that was not executed', () => {
  const bench = new Bench();
  bench.send('set a 0 0 1\r\nx\r\nset b 0 0 1 noreply\r\nx\r\n');
  bench.service.failOne(notApplied);
  assert.equal(bench.settle(), 'SERVER_ERROR not executed (OVERLOADED)\r\n');
  bench.send('set a 0 0 1\r\nx\r\n');
  bench.service.failOne(new KvraftError('NO_SPACE', 'the disk is full'));
  assert.equal(bench.settle(), 'SERVER_ERROR out of memory storing object\r\n');
  assert.equal(bench.ask('set a 0 0 1\r\nx\r\n'), 'STORED\r\n');
});

test('a meta get that changes nothing is served as a read', () => {
  const bench = new Bench();
  bench.ask('set a 7 100 1\r\nx\r\n');
  bench.send('mg a v t f N30 R5\r\n');
  assert.deepEqual([bench.service.waitingWrites, bench.service.waitingReads], [[], 1]);
  assert.equal(bench.settle(), 'VA 1 t100 f7\r\nx\r\n');
});

test('exactly one client wins a key that is missing, stale or about to expire', () => {
  const bench = new Bench();
  assert.equal(bench.ask('mg a N30 v t\r\nmg a N30\r\nmg a\r\n'), 'VA 0 t30 W\r\n\r\nHD Z\r\nHD Z\r\n');
  assert.equal(
    bench.ask('ms a 1 T20\r\nx\r\nmg a R10\r\nmg a R30\r\nmg a R30\r\n'),
    'HD\r\nHD\r\nHD W\r\nHD Z\r\n',
  );
  assert.equal(
    bench.ask('ms a 1\r\nx\r\nmd a I\r\nget a\r\nmg a v\r\nmg a v\r\n').split('\r\n').at(-3),
    'VA 1 Z X',
  );
});

test('misses that create their keys are written in one batch', () => {
  const bench = new Bench();
  bench.send('mg a N30\r\nmg b N30\r\nmg b N30\r\nmg c\r\n');
  bench.service.finishOne();
  assert.deepEqual(bench.service.waitingWrites, [3]);
  assert.equal(bench.settle(), 'HD W\r\nHD W\r\nHD Z\r\nEN\r\n');
});

test('an absolute expiry time is converted once, using the wall clock', () => {
  const bench = new Bench();
  bench.ask('set a 0 1700000100 1\r\nx\r\n');
  bench.wallMs += 1e9;
  assert.equal(bench.ask('mg a t\r\n'), 'HD t100\r\n');
  assert.equal(bench.ask('touch a 1700000100\r\nadd a 0 0 1\r\ny\r\n'), 'TOUCHED\r\nSTORED\r\n');
});

test('no further requests execute for a client that does not read', () => {
  const bench = new Bench({ unsentBytesMax: 1_000 });
  bench.ask(`set a 0 0 900\r\n${'x'.repeat(900)}\r\n`);
  bench.stream.stalled = true;
  bench.send('gat 0 a a a a\r\n'.repeat(2_000));
  for (let i = 0; i < 10_000 && !bench.service.isIdle; i++) bench.service.finishOne();
  assert(bench.stream.unsentBytes < 1_100_000, `${bench.stream.unsentBytes} bytes wait: one group at most`);
  assert.equal(bench.stream.paused, true);
});

test('statistics count requests until they are reset', () => {
  const bench = new Bench();
  bench.ask(
    'set a 0 0 1\r\n1\r\nget a b\r\nincr a 1\r\nincr b 1\r\ndelete b\r\ntouch a 0\r\ncas a 0 0 1 99\r\nx\r\n',
  );
  const stats = bench.ask('stats\r\n');
  for (const stat of [
    'pid 7',
    'cmd_get 2',
    'cmd_set 2',
    'get_hits 1',
    'get_misses 1',
    'incr_hits 1',
    'incr_misses 1',
    'delete_misses 1',
    'touch_hits 1',
    'cas_badval 1',
    'curr_items 3',
  ]) {
    assert(stats.includes(`STAT ${stat}\r\n`), stat);
  }
  assert.match(bench.ask('stats slabs\r\n'), /total_malloced [1-9]/);
  assert.equal(bench.ask('stats reset\r\n'), 'RESET\r\n');
  assert.match(bench.ask('stats\r\n'), /STAT cmd_get 0\r\n.*END\r\n$/s);
  assert.equal(bench.ask('stats items\r\nstats nothing\r\n'), 'STAT items:1:number 3\r\nEND\r\nERROR\r\n');
});

test('metadump, mgdump and cachedump list all keys in the formats of memcached', () => {
  const bench = new Bench();
  bench.wallMs = 1_700_000_000_000;
  const none = bench.ask('lru_crawler metadump all\r\nlru_crawler mgdump hash\r\nstats cachedump 1 0\r\n');
  assert.equal(none, 'END\r\nEN\r\nEND\r\n');
  bench.ask('set a 0 0 1\r\n1\r\nset b% 7 100 3\r\nabc\r\nms YyBj 0 b\r\n\r\n');
  const list = [
    'key=a exp=-1 la=0 cas=1 fetch=no cls=1 size=2\n',
    'key=b%25 exp=1700000100 la=0 cas=2 fetch=no cls=1 size=5\n',
    'key=c%20c exp=-1 la=0 cas=3 fetch=no cls=1 size=3\n',
  ];
  assert.equal(bench.ask('lru_crawler metadump all\r\n'), `${list.join('')}END\r\n`);
  assert.equal(bench.ask('lru_crawler mgdump 1\r\n'), 'mg a\r\nmg b%\r\nmg YyBj b\r\nEN\r\n');
  const items = ['ITEM a [1 b; 0 s]\r\n', 'ITEM b% [3 b; 1700000100 s]\r\n'];
  assert.equal(bench.ask('stats cachedump 1 0\r\n'), `${items.join('')}END\r\n`);
  assert.equal(bench.ask('stats cachedump 1 1\r\nstats cachedump 5 1\r\n'), `${items[0]}END\r\nEND\r\n`);
  const faults = bench.ask('stats cachedump 1\r\nstats cachedump x 1\r\nlru_crawler crawl all\r\n');
  assert.equal(faults, 'CLIENT_ERROR bad command line\r\nCLIENT_ERROR bad command line format\r\nERROR\r\n');
});

test('a long key list is built page by page as the client reads it', () => {
  const bench = new Bench();
  const count = 5_000;
  for (let i = 0; i < count; i++) bench.send(`set ${i} 0 0 1 noreply\r\nx\r\n`);
  bench.settle();
  bench.stream.stalled = true;
  bench.send('lru_crawler metadump all\r\nmn\r\n');
  while (!bench.service.isIdle) bench.service.finishOne();
  assert.ok(bench.stream.unsentBytes < 100_000, `${bench.stream.unsentBytes} bytes: a page and no more`);
  bench.stream.stalled = false;
  let received = '';
  do {
    bench.stream.drain(bench.connection);
    received += bench.settle();
  } while (!bench.service.isIdle);
  const keys = [...received.matchAll(/^key=(\d+) /gm)].map(([, key]) => Number(key));
  assert.deepEqual(
    keys.toSorted((a, b) => a - b),
    Array.from({ length: count }, (_, i) => i),
  );
  assert.ok(received.endsWith('\nEND\r\nMN\r\n'), 'the list keeps its position among the replies');
});

test('a key list that cannot be finished closes the connection, so that the client does not wait for its end', () => {
  const bench = new Bench();
  bench.send('lru_crawler metadump all\r\nmn\r\n');
  bench.service.failOne(notApplied);
  assert.match(bench.settle(), /^SERVER_ERROR not executed \(OVERLOADED\)\r\n$/);
  assert.equal(bench.stream.ended, true);
});

test('quit closes the connection after earlier requests', () => {
  const bench = new Bench();
  bench.send('get a\r\nquit\r\nget a\r\n');
  assert.equal(bench.settle(), 'END\r\n');
  assert.equal(bench.stream.ended, true);
});

test('under memory pressure a long line is paused, because it can expand into many requests', () => {
  const admission = new Admission({ clock: new ManualClock(), inFlightBytesMax: 100_000 });
  const half = `et ${'a '.repeat(20_000)}`;
  const benches = Array.from({ length: 4 }, () => new Bench({ admission }));
  for (const bench of benches) bench.send('g');
  for (const bench of benches) bench.send(half);
  assert.equal(admission.underPressure, true);
  assert.equal(
    benches.filter(({ stream }) => !stream.paused).length,
    1,
    'the lines are finished one at a time',
  );
  for (const bench of benches) {
    admission.leave(bench.connection);
    bench.connection.closed();
  }
  assert.equal(admission.inFlightBytes, 0);
});
