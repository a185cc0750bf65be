import assert from 'node:assert/strict';
import { test } from 'node:test';
import { rangeOf } from '../../../api/transaction.ts';
import { MachineService } from '#test/support/server/service/machine-service.js';
import type { Cursor } from '../../service/watch/pages.ts';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { ChangeSummaries } from './change-summaries.ts';
import { fill } from '#test/support/server/protocols/http/http.js';

test('streams with the same query at about the same time share a summary', () => {
  const clock = new ManualClock();
  const service = new MachineService(clock);
  const summaries = new ChangeSummaries(clock, () => service.stampMs);
  const all = { number: 1, isWhole: true, has: (_key: string) => true };
  const some = { number: 7, isWhole: false, has: (key: string) => key !== 'secret' };
  const read = (prefix = '', scope = all) => {
    const cursor = { hub: { machine: service.machine }, ranges: [rangeOf(prefix)], scope, next: 1 };
    const page = summaries.read(cursor as unknown as Cursor, { values: undefined, newest: 5, ago: false });
    assert(page !== 'compacted');
    return page;
  };
  const textOf = ({ text }: ReturnType<typeof read>): string => Buffer.concat(text as Buffer[]).toString();
  assert(read().isEmpty);
  fill(service, ['secret', 'open']);
  assert.equal(read().next, 3, 'a page from before the first change is not reused');
  clock.advance(50);
  const first = read();
  fill(service, ['later']);
  assert.equal(read(), first);
  assert.notEqual(read('o'), first);
  const part = textOf(read('', some));
  assert(!part.includes('secret'));
  assert.match(part, /^id: 3-7\nevent: summary\ndata: \{"prefix":"","changes":2,/);
  clock.advance(50);
  assert.match(textOf(read()), /"changes":3,/);
});
