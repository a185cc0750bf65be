// A job is one test process: a test file, or a group of unit test files.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { kill } from './isolation.mjs';

const root = join(import.meta.dirname, '..', '..');

/** The reasons for a skip that no installation can remove. */
const EXPECTED_SKIP =
  /^(only in the ((long|full) tests|soak)|test name does not match|this Node\.js has no |this machine has no network)/;

/**
 * Returns the module that runs a job's files. In a group, a first test keeps the run open until all files are loaded: some
 * use top-level await, and would otherwise register their tests after the run has ended. It has the module's name, so
 * that the supervisor does not count it.
 */
function moduleOf({ name, files }) {
  if (files.length === 1) return files[0];
  const module = `dist/test-runs/${name.replaceAll('/', '-')}.js`;
  const lines = [
    `import { test } from 'node:test';`,
    'let loaded;',
    'const all = new Promise((resolve) => (loaded = resolve));',
    `test('${module}', () => all);`,
    ...files.map((file) => `await import('../../${file}');`),
    'loaded();',
  ];
  mkdirSync(join(root, dirname(module)), { recursive: true });
  writeFileSync(join(root, module), lines.join('\n'));
  return module;
}

/** Runs a job under the conditions of its pass. The caller decides whether a timeout is a failure. */
export async function runJob(job, { timeoutMs, allowsSkips, onOutput, runDirectory }) {
  const { node = process.execPath, env = {}, only } = job.pass;
  const startedMs = performance.now();
  const hasGroup = process.platform !== 'win32';
  const supervisor = fork(
    join(import.meta.dirname, 'supervisor.mjs'),
    [JSON.stringify({ module: moduleOf(job), needs: job.needs, timeoutMs, only })],
    {
      cwd: root,
      execPath: node,
      execArgv: [],
      env: {
        ...process.env,
        ...env,
        KVRAFT_RUN_DIRECTORY: runDirectory,
        PATH: [dirname(node), process.env.PATH].join(delimiter),
      },
      detached: hasGroup,
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    },
  );
  for (const stream of [supervisor.stdout, supervisor.stderr])
    stream.setEncoding('utf8').on('data', onOutput);
  let report;
  supervisor.on('message', (message) => (report = message));
  // The supervisor finds the remaining processes only on Linux, and only if it does not crash.
  if (hasGroup) supervisor.on('exit', () => kill(-Number(supervisor.pid)));
  await once(supervisor, 'close');

  const seconds = Math.round((performance.now() - startedMs) / 100) / 10;
  const {
    passed = 0,
    failures = [],
    skips = [],
    slowTests = [],
    hasTimedOut = false,
    cpuSeconds = null,
  } = report ?? {};
  const missing = skips
    .filter(({ reason }) => !EXPECTED_SKIP.test(reason))
    .map(({ name, file, reason }) => `skipped: ${name} (${file}): ${reason}`);
  const problems = failures.map(({ name, file }) => `${name} (${file})`);
  if (!allowsSkips) problems.push(...missing);
  if (report === undefined) problems.push('the supervisor ended without a result');
  else if (passed + failures.length + (only ? missing : skips).length === 0 && !hasTimedOut)
    problems.push('no test ran');
  const notices = allowsSkips ? missing : [];
  return {
    name: job.name,
    passed,
    skipped: skips.length,
    problems,
    notices,
    hasTimedOut,
    seconds,
    cpuSeconds,
    slowTests,
  };
}
