import assert from 'node:assert/strict';
import { test } from 'node:test';
import { electionAnswers } from './election-answers.ts';
import { requestSettings } from '../../../service/effective-settings.ts';

test('further requests on an Observe stream cause no work', () => {
  const scanned: string[] = [];
  const backend = {
    service: { store: { version: 0 } },
    clock: { monotonicMs: () => 0 },
    settings: requestSettings({ requestTimeoutMs: 1 }),
  };
  const candidacy = { first: (name: string) => scanned.push(name) };
  const handler = electionAnswers(backend as never, candidacy as never).Observe!({
    hasCapacity: true,
  } as never);
  for (const name of ['a', 'a', 'b']) handler.received({ name: Buffer.from(name) });
  assert.deepEqual(scanned, ['a']);
});
