import assert from 'node:assert/strict';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { readSentinelConfig, type SentinelConfig } from './config.ts';

const MONITOR = 'sentinel monitor shop redis 6379 2';
const ID = 'a'.repeat(40);

const read = (...lines: string[]): SentinelConfig =>
  readSentinelConfig([...lines.map((line) => `--${line}`), '--sentinel'], tmpdir());

test('a file that a Sentinel has rewritten is read in any order, and what has no effect is listed', () => {
  const { groups, id, ignored, process, users } = read(
    ...['sentinel auth-pass shop "two words"', MONITOR, 'sentinel monitor cache ::1 7000 1'],
    ...[`sentinel myid ${ID}`, 'sentinel current-epoch 7', 'sentinel config-epoch shop 7'],
    ...['sentinel known-slave shop 10.0.0.2 6379', `sentinel known-sentinel shop 10.0.0.3 26379 ${ID}`],
    ...[
      'user default on nopass sanitize-payload ~* &* +@all',
      'user app on >pw +sentinel|master -sentinel|set',
    ],
    ...['latency-tracking-info-percentiles 50 99 99.9', 'appendonly no'],
  );
  const { login, replicas, sentinels } = groups.get('shop')!;
  assert.deepEqual(
    [[...groups.keys()], id, login.password, replicas, sentinels.length, [...users.keys()]],
    [['shop', 'cache'], ID, 'two words', [{ host: '10.0.0.2', port: 6379 }], 1, ['default', 'app']],
  );
  assert.deepEqual([process.port, process.isProtected], [26_379, false]);
  assert.equal(
    [...ignored].join(),
    'latency-tracking-info-percentiles,appendonly,current-epoch,config-epoch',
  );
});

test('a mistake is refused with its reason, and without a password', () => {
  for (const [line, reason] of [
    [MONITOR, /same master name/],
    ['sentinel monitor other redis 0 2', /sentinel monitor: expected a whole number from 1/],
    ['sentinel auth-pass other secret', /sentinel auth-pass: no sentinel monitor has this master name$/],
    ['sentinel auth-pass shop', /wrong number of values/],
    ['sentinel s3cret', /line: sentinel: unknown directive$/],
    ['sentinel notification-script shop /nowhere', /cannot run the script/],
    ['requirepas secret', /unknown directive/],
    ['tls-port 26380', /needs tls-cert-file/],
  ] as const)
    assert.throws(() => read(MONITOR, line), reason);
});
