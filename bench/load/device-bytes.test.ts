import assert from 'node:assert/strict';
import { test } from 'node:test';
import { deviceName, parseWrittenBytes } from './device-bytes.ts';

test('device numbers are decoded, including minor numbers above 255', () => {
  assert.equal(deviceName(0xfe00), '254:0');
  assert.equal(deviceName(0x11_032c), '259:300');
});

test('the written sectors of a device are converted to bytes', () => {
  assert.equal(parseWrittenBytes('    11     12    13   14   15   16   17   18   0  20  21\n'), 17 * 512);
});
