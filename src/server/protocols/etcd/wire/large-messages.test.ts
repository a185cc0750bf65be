import assert from 'node:assert/strict';
import { test } from 'node:test';
import { atOnce } from '../../../../base/steps.ts';
import { longWork } from '../../../../common/long-work.ts';
import { toJson } from './json.ts';
import { encodeInSteps, jsonInSteps } from './large-messages.ts';
import { TxnResponse } from './messages/kv.ts';
import { encodeMessage } from './protobuf.ts';

test('a message that is encoded in steps has the same bytes', () => {
  const kvs = Array.from({ length: 2_000 }, (_, i) => ({
    key: `\xe9/${i}`,
    value: Buffer.alloc(i % 900 === 0 ? 300_000 : i % 3, i),
    lease: BigInt(-(i % 2)),
  }));
  const range = { response_range: { header: {}, kvs, more: false, count: kvs.length } };
  const inner = { response_txn: { succeeded: false, responses: [{ response_range: { kvs: [] } }, range] } };
  const large = { header: { revision: 7 }, succeeded: true, responses: [range, { response_put: {} }, inner] };
  for (const value of [large, { responses: [] }]) {
    assert.ok(atOnce(encodeInSteps(TxnResponse, value, 5)).equals(encodeMessage(TxnResponse, value, 5)));
    assert.equal(
      atOnce(jsonInSteps(TxnResponse, value, '[', ']')).toString(),
      JSON.stringify([toJson(TxnResponse, value)]),
    );
  }
  for (const steps of [encodeInSteps(TxnResponse, large, 0), jsonInSteps(TxnResponse, large)])
    assert.ok([...steps].length > 10);
});

test('the collector can run after each value of a large message, and again while the result fills', (t) => {
  const kvs = Array.from({ length: 10 }, () => ({ key: 'k', value: Buffer.alloc(300_000) }));
  const value = { responses: [{ response_range: { kvs } }] };
  for (const steps of [encodeInSteps(TxnResponse, value, 5), jsonInSteps(TxnResponse, value, '[', ']')]) {
    const { mock } = t.mock.method(longWork, 'beforeAllocation');
    atOnce(steps);
    assert.equal(mock.callCount(), 2 * kvs.length);
    mock.restore();
  }
});
