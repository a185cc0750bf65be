import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { silentLogger, type Logger } from '../../base/logger.ts';
import type { AuditEntry } from '../service/access/audit.ts';
import { ManualClock, until } from '#test/support/replication/net/transport.js';
import { AuditLog } from './audit-log.ts';

const options = { timeout: 20_000 };

const entry: AuditEntry = {
  atMs: 0,
  user: 'ada',
  from: '10.0.0.7',
  protocol: 'http',
  action: 'set',
  target: 'secrets/a',
  allowed: true,
};

interface Opened {
  readonly log: AuditLog;
  readonly file: string;
  readonly clock: ManualClock;
  /** Parses the complete lines of the file. */
  readonly lines: () => Record<string, unknown>[];
}

function open(t: TestContext, logger: Logger = silentLogger): Opened {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  const file = join(directory, 'audit.log');
  const clock = new ManualClock();
  const log = new AuditLog({ file, reads: ['secrets/'], writes: ['secrets/', 'x'] }, clock, logger);
  t.after(async () => {
    await log.close();
    rmSync(directory, { recursive: true });
  });
  const lines = (): Record<string, unknown>[] =>
    existsSync(file)
      ? readFileSync(file, 'utf8')
          .split('\n')
          .slice(0, -1)
          .map((line) => JSON.parse(line) as Record<string, unknown>)
      : [];
  return { log, file, clock, lines };
}

test('each entry is a JSON line in a file that only its owner can read', options, async (t) => {
  const { log, file, lines } = open(t);
  log.record(entry);
  log.record({
    ...entry,
    atMs: 86_400_000,
    target: Buffer.from('a key\n"ü"').toString('latin1'),
    allowed: false,
  });
  await until(() => lines().length === 2);
  const common = { user: 'ada', from: '10.0.0.7', protocol: 'http', action: 'set' };
  assert.deepEqual(lines(), [
    { time: '1970-01-01T00:00:00.000Z', ...common, allowed: true, target: 'secrets/a' },
    { time: '1970-01-02T00:00:00.000Z', ...common, allowed: false, target: 'a key\n"ü"' },
  ]);
  assert.equal(statSync(file).mode & 0o777, 0o600);
});

test('reads and writes are audited if their key has a configured prefix', options, (t) => {
  const { log } = open(t);
  assert.deepEqual(
    ['secrets/a', 'xyz', 'a', null].map((key) => [log.concerns('read', key), log.concerns('write', key)]),
    [
      [true, true],
      [false, true],
      [false, false],
      [true, true],
    ],
  );
});

test('after a rotation, the audit log opens a new file and loses no entries', options, async (t) => {
  const { log, file, lines } = open(t);
  log.record(entry);
  await until(() => lines().length === 1);
  renameSync(file, `${file}.1`);
  log.record({ ...entry, user: 'bob' });
  await until(() => lines().length === 1);
  assert.equal(lines()[0]?.['user'], 'bob');
  assert.match(readFileSync(`${file}.1`, 'utf8'), /ada.*\n$/);
});

test(
  'entries are buffered while the file is unwritable, and those that overflow the buffer are counted',
  options,
  async (t) => {
    const errors: string[] = [];
    const { log, file, clock, lines } = open(t, { ...silentLogger, error: (_, text) => errors.push(text) });
    // A directory at the file's path makes every write fail.
    mkdirSync(file);
    log.record(entry);
    await until(() => errors.length === 1);
    assert.match(errors[0] ?? '', /cannot write the audit log; buffering entries: EISDIR/);
    const long = { ...entry, target: 'x'.repeat(1_000_000) };
    for (let i = 0; i < 6; i++) log.record(long);
    assert.equal(log.lost, 2);
    rmSync(file, { recursive: true });
    clock.advance(1_000);
    await until(() => lines().some((line) => 'lost' in line));
    const logged = lines().map(({ lost, target }) => lost ?? (target as string).length);
    assert.deepEqual(logged, [entry.target.length, ...Array<number>(4).fill(1_000_000), 2]);
  },
);

test('entries for denied unauthenticated requests are rate-limited', options, async (t) => {
  const { log, clock, lines } = open(t);
  const wrong = { ...entry, user: '', action: 'login', allowed: false };
  for (let i = 0; i < 1_000; i++) log.record(wrong);
  log.record(entry);
  await until(() => lines().length === 102);
  assert.deepEqual([lines().at(-1)?.['lost'], log.lost], [900, 900]);
  clock.advance(1_000);
  log.record(wrong);
  await until(() => lines().length === 103);
});

test('close flushes the buffered entries', options, async (t) => {
  const { log, lines } = open(t);
  log.record(entry);
  await log.close();
  assert.equal(lines().length, 1);
});
