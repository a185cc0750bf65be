import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { commandIn, type Program } from '../../support/command.ts';
import { createProject } from '../../support/pages.ts';
import { platforms, skipWithout } from '../../support/platforms.ts';
import { freePorts } from '../../support/ports.ts';
import { until } from '../../support/processes.ts';
import { programFile, whyWithout } from '../../support/programs.ts';
import { root } from '../../support/root.ts';

const run = promisify(execFile);

const page = readFileSync(join(root, 'docs', 'tutorial.md'), 'utf8');

const bullmq = join(platforms, 'node_modules', 'bullmq');
const skip = skipWithout(bullmq) || whyWithout('redis-server');

/** Shell functions that run the build under test with the Node.js of this process, and redis-cli as on a terminal. */
const prelude = (): string => `
  node() { "${process.execPath}" "$@"; }
  npx() { shift; node "${join(root, 'bin', 'kvraft.js')}" "$@"; }
  redis-cli() { "${join(dirname(programFile('redis-server')), 'redis-cli')}" --no-raw "$@"; }`;

/** The file name in the first line of a program. */
const fileOf = (program: string): string => /^\/\/ (\w+\.mjs)\n/.exec(program)?.[1] ?? assert.fail(program);

/** Matches the output that the page shows, in which `…` stands for any text. */
function patternOf(shown: string): RegExp {
  const parts = shown.split('…').map((part) => part.replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&'));
  return new RegExp(`^${parts.join('.+')}$`, 's');
}

/** Reads the leader's process id from the table that `kvraft status` prints. */
function leaderPid(status: string): string {
  const [header = [], ...rows] = status.split('\n').map((line) => line.trim().split(/\s+/));
  const leader = rows.find((row) => row[header.indexOf('role')] === 'leader');
  const pid = leader?.[header.indexOf('pid')] ?? '';
  assert.match(pid, /^[1-9]\d+$/, status);
  return pid;
}

test('every step of the tutorial prints what the page shows', { skip }, async (t) => {
  const cwd = createProject();
  symlinkSync(bullmq, join(cwd, 'node_modules', 'bullmq'));
  let cluster: Program | undefined;
  t.after(async () => {
    cluster?.process.kill('SIGINT');
    await cluster?.ended();
    rmSync(cwd, { recursive: true, force: true });
  });
  // The machine may be using the default ports.
  const defaults = [8_000, 8_100, 8_700, 8_800, 9_000].flatMap((first) => [first, first + 1, first + 2]);
  const free = await freePorts(defaults.length);
  const withFreePorts = (text: string): string =>
    text.replaceAll(/\b(?:80|81|87|88|90)0[012]\b/g, (port) => String(free[defaults.indexOf(Number(port))]));

  let output = '';
  for (const [, language, block = ''] of page.matchAll(/^```(\w*)\n(.*?)^```$/gms)) {
    if (language === 'js') writeFileSync(join(cwd, fileOf(block)), withFreePorts(block));
    else if (language === 'sh') {
      assert.equal(block, 'npx kvraft cluster\n');
      const config = join(cwd, 'config.json');
      writeFileSync(config, withFreePorts(readFileSync(config, 'utf8')));
      const started = (cluster = commandIn({ cwd }, 'cluster'));
      await until('the cluster is ready', async () => started.stdout.includes('Ctrl-C'));
    } else {
      assert.equal(language, 'console');
      for (const step of block.split(/^\$ /m).slice(1)) {
        const [line = '', ...shown] = step.trimEnd().split('\n');
        const command = withFreePorts(line).replace('<pid>', () => leaderPid(output));
        const script = `${prelude()}\n{ ${command}\n} 2>&1; echo "exit $?" >&2`;
        const { stdout, stderr } = await run('bash', ['-c', script], { cwd, timeout: 60_000 });
        output = stdout.trimEnd();
        assert.match(output, patternOf(shown.join('\n')), `${command}\n${output}`);
        assert.equal(
          stderr,
          shown[0]?.startsWith('kvraft: ') ? 'exit 1\n' : 'exit 0\n',
          `${command}\n${output}`,
        );
      }
    }
  }
  assert.match(cluster?.stderr ?? '', /exited \(SIGKILL\)\. To restart it: npx kvraft server \d/);
});
