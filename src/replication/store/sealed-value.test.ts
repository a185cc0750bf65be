import assert from 'node:assert/strict';
import { test } from 'node:test';
import { openCopy, openValue, sealValue } from './sealed-value.ts';
import { bytes } from '#test/support/replication/store/store.js';

for (const open of [openValue, openCopy]) {
  test(`${open.name} opens a value only if it is intact and under its original key`, () => {
    for (const text of ['', 'v', 'x'.repeat(300)]) {
      const sealed = sealValue('kä', bytes(text));
      assert.deepEqual(Buffer.from(open('kä', sealed)), Buffer.from(text));
      const damaged = { code: 'STORE_DAMAGED' };
      assert.throws(() => open('kb', sealed), damaged);
      for (let at = 0; at < sealed.length; at++) {
        assert.throws(() => open('kä', sealed.subarray(0, at)), damaged);
        const changed = Buffer.from(sealed);
        changed.writeUInt8(changed.readUInt8(at) ^ 128, at);
        assert.throws(() => open('kä', changed), damaged);
      }
    }
  });
}

test('a copy keeps its bytes when the sealed buffer is reused', () => {
  const sealed = sealValue('k', bytes('value'));
  const copy = openCopy('k', sealed);
  sealed.fill(0);
  assert.equal(Buffer.from(copy).toString(), 'value');
});
