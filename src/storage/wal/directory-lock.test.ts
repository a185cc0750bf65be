import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import fs, {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { lockDirectory } from './directory-lock.ts';

function directoryOf(context: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-lock-'));
  context.after(() => rmSync(directory, { recursive: true }));
  return directory;
}

interface Child {
  readonly process: ChildProcess;
  /** The result: `locked`, or the error code and message. */
  readonly outcome: string;
}

const MODULE = new URL('directory-lock.js', import.meta.url).href;
const SCRIPT = `
  const { lockDirectory } = await import(process.argv[1]);
  if (process.argv[3]) process.setuid(Number(process.argv[3]));
  const keep = setInterval(() => undefined, 1000);
  try {
    await lockDirectory(process.argv[2]);
    console.log('locked');
  } catch (error) {
    console.log(error.code + ' ' + error.message);
    clearInterval(keep);
  }`;

/** Starts a process that takes the lock and holds it until it is killed. */
async function child(directory: string, uid?: number): Promise<Child> {
  const args = ['--input-type=module', '-e', SCRIPT, MODULE, directory, String(uid ?? '')];
  const started = spawn(process.execPath, args);
  const [line] = (await once(started.stdout, 'data')) as [Buffer];
  return { process: started, outcome: line.toString().trim() };
}

async function kill({ process: started }: Child): Promise<void> {
  const ended = once(started, 'exit');
  started.kill('SIGKILL');
  await ended;
}

test('a second lock on a directory fails with an error that names the holder', async (context) => {
  const directory = directoryOf(context);
  const lock = await lockDirectory(directory);
  await assert.rejects(lockDirectory(directory), (error: Error & { code: string }) => {
    assert.equal(error.code, 'DATA_LOCKED');
    assert.equal(error.message, `${directory} is in use by process ${process.pid}; stop it first`);
    return true;
  });
  lock.release();
  (await lockDirectory(directory)).release();
});

test('the lock is released when its process is killed', async (context) => {
  const directory = directoryOf(context);
  for (let round = 0; round < 3; round++) {
    const holder = await child(directory);
    assert.equal(holder.outcome, 'locked');
    await assert.rejects(lockDirectory(directory), new RegExp(`process ${holder.process.pid};`));
    await kill(holder);
  }
  (await lockDirectory(directory)).release();
});

test('exactly one of several concurrent processes takes over a stale lock', async (context) => {
  const directory = directoryOf(context);
  await kill(await child(directory));
  const children = await Promise.all(Array.from({ length: 5 }, () => child(directory)));
  const won = children.filter(({ outcome }) => outcome === 'locked');
  assert.equal(won.length, 1);
  const refused = children.filter(({ outcome }) => outcome.startsWith('DATA_LOCKED'));
  assert.equal(refused.length, 4);
  await Promise.all(won.map((winner) => kill(winner)));
});

test('exactly one of many concurrent attempts in one process gets the lock, in every round', async (context) => {
  const directory = directoryOf(context);
  for (let round = 0; round < 20; round++) {
    const results = await Promise.allSettled(Array.from({ length: 8 }, () => lockDirectory(directory)));
    const locks = results.filter((result) => result.status === 'fulfilled');
    assert.equal(locks.length, 1);
    locks[0]!.value.release();
  }
  assert.deepEqual(
    readdirSync(directory).filter((name) => !/^lock\.\d+$/.test(name)),
    [],
  );
});

test('a regular file in place of the lock socket, as left by copying the directory, does not block locking', async (context) => {
  const directory = directoryOf(context);
  writeFileSync(`${directory}/lock.7`, '');
  writeFileSync(`${directory}/lock.starting.1.2`, '');
  const lock = await lockDirectory(directory);
  assert.deepEqual(readdirSync(directory), ['lock.8']);
  lock.release();
});

for (const hasProc of [true, false])
  test(`a directory of any depth can be locked ${hasProc ? 'with' : 'without'} /proc`, async (context) => {
    const { existsSync } = fs;
    const exists = (path: string): boolean => (hasProc || !path.startsWith('/proc/')) && existsSync(path);
    const { mock } = context.mock.method(fs, 'existsSync', exists);
    syncBuiltinESMExports();
    context.after(() => (mock.restore(), syncBuiltinESMExports()));
    const parent = directoryOf(context);
    for (let length = 1; length < 100; length += 3) {
      const directory = `${parent}/${'ä'.repeat(length)}`;
      const lock = await lockDirectory(directory);
      await assert.rejects(lockDirectory(directory), /is in use by process/);
      lock.release();
      assert.deepEqual(readdirSync(directory), ['lock.1']);
    }
  });

test(
  "a mount point can be locked although it has root's lost+found, but not with another of root's directories",
  { skip: process.getuid?.() !== 0 && 'only root can create the files of two users' },
  async (context) => {
    const uid = 54_321;
    const directory = directoryOf(context);
    mkdirSync(`${directory}/lost+found`, 0o700);
    mkdirSync(`${directory}/log`);
    writeFileSync(`${directory}/log/segment`, '');
    chmodSync(`${directory}/log/segment`, 0o644);
    for (const name of ['', 'log/segment']) chownSync(`${directory}/${name}`, uid, uid);
    const refused = await child(directory, uid);
    context.after(() => refused.process.kill('SIGKILL'));
    assert.match(refused.outcome, /^INVALID_CONFIG .*not writable.*\/log'$/);

    chownSync(`${directory}/log`, uid, uid);
    const holder = await child(directory, uid);
    context.after(() => holder.process.kill('SIGKILL'));
    assert.equal(holder.outcome, 'locked');
    assert.equal(statSync(`${directory}/log/segment`).mode & 0o777, 0o600);
  },
);
