import assert from 'node:assert/strict';
import { test } from 'node:test';
import { kvraft, type CommandResult } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster } from '../../support/processes.ts';

/** Parses every line of standard error as JSON. */
const linesOf = ({ stderr }: CommandResult): Record<string, unknown>[] =>
  stderr
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as Record<string, unknown>);

test('with --json, every kind of error is printed as JSON', async () => {
  await using cluster = await ProcessCluster.create(1);
  cluster.startAll();
  await cluster.leader();
  const [unused = 0] = await freePorts(1);
  const servers = ['--servers', `127.0.0.1:${cluster.address(0).ClientPort}`];
  const unreachable = ['--servers', `127.0.0.1:${unused}`, '--timeout', '300ms'];
  await kvraft('put', 'there', 'value', ...servers);
  const cases: [args: string[], code: number, error: object][] = [
    [['cas', 'there', '99999', 'other', ...servers], 1, { code: 'VERSION_MISMATCH', outcome: 'not-applied' }],
    [['incr', 'there', ...servers], 1, { outcome: 'not-applied', retryable: false }],
    [['get', 'there', ...unreachable], 4, { code: 'UNREACHABLE', retryable: true }],
    [['get', 'there', '--servers', 'nonsense'], 2, { code: 'INVALID_ARGUMENT' }],
    [['get'], 2, { code: 'INVALID_ARGUMENT', message: "missing required argument 'key'" }],
    [['range', '--limit', 'few'], 2, { code: 'INVALID_ARGUMENT' }],
    [['status', '--config', '/nowhere'], 2, { code: 'INVALID_CONFIG' }],
    [['check-store', '/nowhere'], 2, { code: 'INVALID_ARGUMENT' }],
  ];
  for (const [args, code, expected] of cases) {
    const result = await kvraft(...args, '--json');
    assert.equal(result.code, code, result.stderr);
    // A slow connection adds a notice.
    const [line = {}, ...more] = linesOf(result).filter((each) => !('notice' in each));
    assert.deepEqual(more, []);
    const error = line['error'] as Record<string, unknown>;
    assert.deepEqual({ ...error, ...expected }, error, args.join(' '));
    assert.equal(typeof error['message'], 'string');
  }
});

test('with --json, notices are JSON too, and --json after -- is only a value', async () => {
  const [unused = 0] = await freePorts(1);
  const unreachable = ['--servers', `127.0.0.1:${unused}`, '--timeout', '2500ms'];
  const [notice, error] = linesOf(await kvraft('get', 'key', '--json', ...unreachable));
  assert.match(String(notice?.['notice']), /^retrying for up to 1.5 s: /);
  assert.ok(error?.['error']);
  const { stderr } = await kvraft('put', '--servers', 'nonsense', 'key', '--', '--json');
  assert.match(stderr, /^kvraft: /);
});
