import assert from 'node:assert/strict';
import { test } from 'node:test';
import { openValue, sealValue } from './sealed-value.ts';
import { bytes } from '#test/support/storage/store/store.js';

test('openValue opens a value only if it is intact and under its original key', () => {
  for (const text of ['', 'v', 'x'.repeat(300)]) {
    const sealed = sealValue('kä', bytes(text));
    assert.deepEqual(Buffer.from(openValue('kä', sealed)), Buffer.from(text));
    const damaged = { code: 'STORE_DAMAGED' };
    assert.throws(() => openValue('kb', sealed), damaged);
    for (let at = 0; at < sealed.length; at++) {
      assert.throws(() => openValue('kä', sealed.subarray(0, at)), damaged);
      const changed = Buffer.from(sealed);
      changed.writeUInt8(changed.readUInt8(at) ^ 128, at);
      assert.throws(() => openValue('kä', changed), damaged);
    }
  }
});
