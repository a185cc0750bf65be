/** Node.js fires a timer of more than 24.8 days after one millisecond. */
import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { childrenOf, syntaxOf, type Node } from '../../released/interfaces/declaration-files.ts';
import { kvraft, Program } from '../../support/command.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { root } from '../../support/root.ts';

test('monthly backups take one backup and keep the earlier ones', async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  context.after(() => rmSync(directory, { recursive: true }));
  const earlier = ['kvraft-2020-01-01T00-00-00Z.kvb', 'kvraft-2020-02-01T00-00-00Z.kvb'];
  for (const name of earlier) writeFileSync(join(directory, name), '');
  await using cluster = await ProcessCluster.create(1);
  cluster.startAll();
  await cluster.leader();
  await kvraft('put', 'k', 'v', '--config', cluster.configFile);
  const args = [
    'backup',
    '--config',
    cluster.configFile,
    '--every=30d',
    '--keep=2',
    '--timeout=30d',
    directory,
  ];
  using backups = new Program(join(root, 'bin', 'kvraft.js'), args);
  // The command sets its next timer right after it has removed the oldest backup.
  await until('the oldest backup is removed', async () => !readdirSync(directory).includes(earlier[0]!));
  backups.process.kill('SIGTERM');
  const { stderr } = await backups.ended();
  assert.doesNotMatch(stderr, /TimeoutOverflowWarning/);
  assert.equal(stderr.match(/backed up/g)?.length, 1);
  assert.ok(readdirSync(directory).includes(earlier[1]!));
});

/** Sets a timer of Node.js. `sleep` is our name for `setTimeout` of `node:timers/promises`. */
const TIMER = /(?:\bset(?:Timeout|Interval)|AbortSignal\.timeout|(?<!\.)\bsleep)\(/;
/** A number, a constant, or a limited delay. */
const SAFE_DELAY = /^(?:[\d_]{1,9}|[A-Z_]+|timerDelay\(.*\))$/s;
/** The clock splits long delays itself, and the pages take no delays from their users. */
const EXEMPT = /^base\/node-clock\.ts$|^web\/|\.test\.ts$/;

/** The source of the delay of each timer below a node. */
function delaysIn(node: Node, text: string): string[] {
  const sourceOf = ({ range }: Node): string => text.slice(...range);
  const nested = childrenOf(node).flatMap((child) => delaysIn(child, text));
  const callee = node.type === 'CallExpression' ? sourceOf(node['callee'] as Node) : '';
  if (!new RegExp(`${TIMER.source}$`).test(`${callee}(`)) return nested;
  const delay = (node['arguments'] as Node[])[/^set(?:Timeout|Interval)$/.test(callee) ? 1 : 0];
  return delay === undefined ? nested : [sourceOf(delay), ...nested];
}

test('every timer outside the clock has a constant delay, or limits it with timerDelay', () => {
  const source = join(root, 'src');
  const files = readdirSync(source, { recursive: true, encoding: 'utf8' });
  const delays = files
    .filter((file) => file.endsWith('.ts') && !EXEMPT.test(file))
    .flatMap((file) => {
      const text = readFileSync(join(source, file), 'utf8');
      if (!TIMER.test(text)) return [];
      return delaysIn(syntaxOf(file, text).program, text).map((delay) => ({ file, delay }));
    });
  assert.ok(delays.length > 0);
  assert.deepEqual(
    delays.filter(({ delay }) => !SAFE_DELAY.test(delay)),
    [],
  );
});
