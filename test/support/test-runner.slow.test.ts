import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, existsSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { describe, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { until } from './processes.ts';
import { root } from './root.ts';

const script = (name: string) => pathToFileURL(join(root, 'scripts', 'tests', name)).href;

/** A repository for the journal, and beside it one test file for each body. A test notes each of its runs. */
function project(bodies: Record<string, string>) {
  const directory = mkdtempSync(join(tmpdir(), 'runner-'));
  const repository = join(directory, 'repository');
  mkdirSync(repository);
  writeFileSync(join(repository, '.gitignore'), '.build');
  const git = (...args: string[]) =>
    execFileSync('git', ['-c', 'user.name=test', '-c', 'user.email=test@example.com', ...args], {
      cwd: repository,
    });
  const commit = (file = 'README.md') => {
    appendFileSync(join(repository, file), 'change');
    git('add', '.');
    git('commit', '-q', '-m', 'change');
  };
  for (const name of Object.keys(bodies)) writeFileSync(join(repository, `${name}.slow`), '');
  git('init', '-q');
  commit();
  const files = Object.entries(bodies).map(([name, body]) => {
    const file = join(directory, `${name}.slow.test.js`);
    const program = `const fs = require('fs'); process.chdir(__dirname); fs.appendFileSync('runs', '${name} ');
      require('node:test')('${name}', async (t) => { ${body} });`;
    writeFileSync(file, program);
    return file;
  });
  const start = (pass = {}) => {
    const program = `
      import { runJobs, summarize } from '${script('run.mjs')}';
      import { jobsOf } from '${script('tiers.mjs')}';
      import { cleanCommit, Journal } from '${script('journal.mjs')}';
      const pass = { name: 'sample', needs: () => ({ cores: Infinity, disk: 0 }), includes: () => true, ...${JSON.stringify(pass)} };
      const [jobs, journal] = [jobsOf(pass, ${JSON.stringify(files)}), new Journal('.', cleanCommit('.'))];
      journal.inherit(jobs, ({ name }, changes) => changes.some((change) => name.endsWith('/' + change)));
      const { results } = await runJobs(jobs, { journal });
      process.exitCode = summarize(results) ? 0 : 1;`;
    const env = { ...process.env, NODE_TEST_CONTEXT: undefined };
    const runner = spawn(process.execPath, ['--input-type=module', '-e', program], { cwd: repository, env });
    const ended = Promise.all([once(runner, 'exit'), text(runner.stdout), text(runner.stderr)]);
    return { runner, ended: ended.then(([[code], stdout, stderr]) => ({ code, output: stdout + stderr })) };
  };
  const read = (name: string) =>
    existsSync(join(directory, name)) ? readFileSync(join(directory, name), 'utf8') : '';
  return { start, read, commit };
}

const HANG = 'await new Promise(() => setInterval(() => {}, 1000));';

/** Starts a child without variables, and a daemon. */
const LEAK = `
  const pids = [{ env: {} }, { detached: true }].map((options) => {
    const child = require('child_process').spawn('/bin/sleep', ['600'], { stdio: 'ignore', ...options });
    child.unref();
    return child.pid;
  });
  fs.writeFileSync('leaked', JSON.stringify({ pids: [process.pid, ...pids], directory: process.env.TMPDIR }));`;

function isRunning(pid: number): boolean {
  try {
    return !readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z ');
  } catch {
    return false;
  }
}

function isCleanedUp(leaked: string): boolean {
  const { pids, directory } = JSON.parse(leaked);
  return !pids.some(isRunning) && !existsSync(directory);
}

describe(
  'the test runner',
  { skip: process.platform !== 'linux' && 'reads /proc', concurrency: true },
  () => {
    test('a file that fails leaves no process or directory behind', async () => {
      const { start, read } = project({ a: `${LEAK} throw new Error('wrong value');` });
      const { code, output } = await start().ended;
      assert.equal(code, 1);
      assert.match(output, /wrong value[^]*^0 passed, 1 failed/m);
      assert.ok(isCleanedUp(read('leaked')));
    });

    test('a killed run cleans up and resumes, and a failure stands until a change affects it', async () => {
      const { start, read, commit } = project({
        a: '',
        b: `if (!fs.existsSync('leaked')) throw new Error('by chance');`,
        c: `if (fs.existsSync('leaked')) return; ${LEAK} ${HANG}`,
      });
      const { runner } = start();
      await until('the third file runs', async () => read('leaked') !== '');
      runner.kill('SIGKILL');
      await until('its processes have ended', async () => isCleanedUp(read('leaked')));
      const resumed = await start().ended;
      assert.equal(resumed.code, 1);
      assert.match(resumed.output, /^2 passed, 1 failed/m);
      assert.equal(read('runs'), 'a b c c ');
      commit('a.slow');
      assert.equal((await start().ended).code, 1);
      assert.equal(read('runs'), 'a b c c a ');
      commit('b.slow');
      commit();
      assert.match((await start().ended).output, /^3 passed, 0 failed/m);
      assert.equal(read('runs'), 'a b c c a b ');
      commit('added');
      assert.equal((await start().ended).code, 0);
      assert.equal(read('runs'), 'a b c c a b a b c ');
    });

    const failures: [string, string, object, RegExp][] = [
      ['a timeout', HANG, { timeoutMinutes: 0.01 }, /timed out/],
      ['a crash', `process.kill(process.pid, 'SIGKILL');`, {}, /FAILED/],
      ['a missing program', `t.skip('etcd is not installed');`, {}, /etcd is not installed/],
      ['a pattern that selects no test', '', { only: 'renamed' }, /no test ran/],
      ['a change of the checkout', `fs.writeFileSync('repository/new', '');`, {}, /checkout changed/],
    ];
    for (const [name, body, pass, message] of failures)
      test(`${name} fails the run`, async () => {
        const { code, output } = await project({ a: body }).start(pass).ended;
        assert.equal(code, 1, output);
        assert.match(output, message);
      });
  },
);
