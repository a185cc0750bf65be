import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Durations } from '../../base/durations.ts';
import { PrometheusText } from './prometheus-text.ts';

test('histogram buckets are cumulative and measured in seconds', () => {
  const durations = new Durations();
  for (const ms of [0, 1, 1.5, 31_000]) durations.add(ms);
  const to = new PrometheusText();
  to.histogram('x_seconds', 'All.', durations);
  const lines = to.text.split('\n');
  assert.deepEqual(lines.slice(0, 2), ['# HELP x_seconds All.', '# TYPE x_seconds histogram']);
  for (const [bound, count] of [
    ['0.0001', 1],
    ['0.0005', 1],
    ['0.001', 2],
    ['0.0025', 3],
    ['30', 3],
    ['+Inf', 4],
  ]) {
    assert.ok(lines.includes(`x_seconds_bucket{le="${bound}"} ${count}`), String(bound));
  }
  assert.deepEqual(lines.slice(-3), ['x_seconds_sum 31.0025', 'x_seconds_count 4', '']);
});

test('label values are escaped', () => {
  const to = new PrometheusText();
  to.gauges('x', 'All.', 'prefix', [
    ['a/', 1],
    ['"\\\n', 2],
  ]);
  assert.deepEqual(to.text.split('\n').slice(2), ['x{prefix="a/"} 1', 'x{prefix="\\"\\\\\\n"} 2', '']);
});
