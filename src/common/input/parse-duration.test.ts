import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseDuration } from './parse-duration.ts';

test('a duration is parsed as seconds, or with one or more units', () => {
  const cases: [string, number][] = [
    ['30', 30_000],
    ['0.5', 500],
    ['1ms', 1],
    ['1.5s', 1_500],
    ['5m', 300_000],
    ['2min', 120_000],
    ['2 min', 120_000],
    [' 90 Seconds ', 90_000],
    ['2h', 7_200_000],
    ['1h30m', 5_400_000],
    ['1 hour 30 minutes', 5_400_000],
    ['7d', 604_800_000],
    ['1w', 604_800_000],
  ];
  for (const [text, milliseconds] of cases) assert.equal(parseDuration(text), milliseconds, text);
  assert.equal(parseDuration('30', 1), 30, 'the caller can set the default unit');
  assert.equal(parseDuration('30s', 1), 30_000);
});

test('invalid and non-positive durations are rejected', () => {
  const refused = [
    '',
    ' ',
    '0',
    '0s',
    '-1',
    's',
    '1e3',
    '0.1ms',
    '1h30',
    '30 1h',
    '1x',
    '1h,5m',
    '999999999999d',
  ];
  for (const text of refused) assert.equal(parseDuration(text), null, text);
});
