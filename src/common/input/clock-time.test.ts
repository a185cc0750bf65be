import assert from 'node:assert/strict';
import { test } from 'node:test';
import { impliedOffset, parseClockTime, parseUnixTime, unixTimeAdvice } from './clock-time.ts';

test('a clock time is read as people type it, in the local zone unless it names another', (t) => {
  const zone = process.env['TZ'];
  t.after(() => (zone === undefined ? delete process.env['TZ'] : (process.env['TZ'] = zone)));
  process.env['TZ'] = 'Europe/Berlin';
  // In Berlin, it is already the 31st.
  const nowMs = Date.parse('2026-01-30T23:30:00Z');
  const valid = {
    '2026-01-30T13:05:30Z': '2026-01-30T13:05:30Z',
    '2026-01-30 13:05:30.123456789 UTC': '2026-01-30T13:05:30.123Z',
    '2026/1/30, 1:05\u202fPM': '2026-01-30T12:05:00Z',
    '2026-01-30 13:05:30,5-0330': '2026-01-30T16:35:30.500Z',
    '2026-01-30 13:05+02': '2026-01-30T11:05:00Z',
    '2026-07-01 14:00': '2026-07-01T12:00:00Z',
    '2026-10-25 02:30': '2026-10-25T00:30:00Z',
    ' 0:10 ': '2026-01-30T23:10:00Z',
    '12:10am': '2026-01-30T23:10:00Z',
    '0:10Z': '2026-01-30T00:10:00Z',
    'Yesterday  23:10': '2026-01-30T22:10:00Z',
  };
  for (const [text, time] of Object.entries(valid))
    assert.equal(parseClockTime(text, nowMs), Date.parse(time), text);
  const invalid = ['', '1405', '10m', '24:00', '13:00pm', '14:60', '14:05 CST', '01/02/2026 14:05'];
  for (const text of [...invalid, '2026-01-30', '2026-02-30 10:00', '2026-13-01 10:00', '2026-03-29 02:30'])
    assert.equal(parseClockTime(text, nowMs), null, text);
});

test('a time without a zone implies an offset only where it is another moment in UTC', (t) => {
  const zone = process.env['TZ'];
  t.after(() => (zone === undefined ? delete process.env['TZ'] : (process.env['TZ'] = zone)));
  const nowMs = Date.parse('2026-01-30T12:00:00Z');
  for (const [local, text, offset] of [
    ['America/St_Johns', '2:05 pm', '-03:30'],
    ['Europe/London', '2026-07-01 14:00', '+01:00'],
    ['Europe/London', '14:00', null],
    ['Asia/Tokyo', 'yesterday 14:00', '+09:00'],
    ['Asia/Tokyo', '14:00Z', null],
    ['Asia/Tokyo', '14:00+09', null],
  ] as const) {
    process.env['TZ'] = local;
    assert.equal(impliedOffset(text, nowMs), offset, text);
    if (offset !== null)
      assert.equal(parseClockTime(text + offset, nowMs), parseClockTime(text, nowMs), text);
  }
});

test('a Unix time follows an @, in seconds or milliseconds', () => {
  assert.deepEqual(
    ['@1769782300', '@1769782300.25', '@1769782300250'].map(parseUnixTime),
    [1769782300000, 1769782300250, 1769782300250],
  );
  for (const text of ['1769782300', '@', '@-1', '@1769782300250000'])
    assert.equal(parseUnixTime(text), null, text);
  assert.equal(unixTimeAdvice(1769782300), '; for the Unix time 2026-01-30T14:11:40.000Z, write @1769782300');
  for (const version of [4711, 2 ** 40, 2 ** 52]) assert.equal(unixTimeAdvice(version), '');
});
