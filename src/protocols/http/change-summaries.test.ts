import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ReadScope } from '../../service/access/read-scope.ts';
import { KvReader } from '../../service/kv-reader.ts';
import { MachineService } from '../../service/machine-service.test-support.ts';
import { ManualClock } from '../text/connection.test-support.ts';
import { ChangeSummaries } from './change-summaries.ts';
import { fill } from './http.test-support.ts';

test('streams that want to know the same at about the same time share a summary', () => {
  const service = new MachineService();
  const clock = new ManualClock();
  const summaries = new ChangeSummaries(new KvReader(service.machine, clock), clock, () => service.stampMs);
  const all = { number: 1, isWhole: true, has: () => true } as unknown as ReadScope;
  const some = { number: 7, isWhole: false, has: (key: string) => key !== 'secret' } as unknown as ReadScope;
  const query = { prefixes: [''], values: undefined, newest: 5, ago: false };
  fill(service, ['secret', 'open']);
  const first = summaries.since(1, query, all);
  fill(service, ['later']);
  assert.equal(summaries.since(1, query, all), first);
  assert.notEqual(summaries.since(1, { ...query, prefixes: ['o'] }, all), first);
  const part = summaries.since(1, query, some);
  assert.ok(part !== 'compacted' && !part.text.toString().includes('secret'));
  assert.match(part.text.toString(), /^id: 3-7\nevent: summary\ndata: \{"prefix":"","changes":2,/);
  clock.advance(50);
  assert.match(String((summaries.since(1, query, all) as { text: Buffer }).text), /"changes":3,/);
});
