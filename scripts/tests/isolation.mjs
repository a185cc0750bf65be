// Gives a test module its own temporary directory and priority, and afterwards removes its processes, mounts and files.
import { spawnSync } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  writeFileSync,
} from 'node:fs';
import { constants, setPriority, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';

const isLinux = process.platform === 'linux';
const AUTOGROUP = '/proc/self/autogroup';
const MEMORY = '/dev/shm';
const MEMORY_BYTES_MIN = 8 * 2 ** 30;

/** Returns an empty string for a process that has ended or belongs to another user. */
function readProc(path) {
  try {
    return readFileSync(`/proc/${path}`, 'utf8');
  } catch {
    return '';
  }
}

const mounts = () =>
  readProc('mounts')
    .split('\n')
    .map((line) => line.split(' '))
    .map(([, path = '', type, options]) => ({ path, type, options }));

function hasLargeMemoryDisk() {
  if (!isLinux || !existsSync(MEMORY)) return false;
  const mount = mounts().findLast(({ path }) => path === MEMORY);
  const { bavail, bsize } = statfsSync(MEMORY);
  return mount?.type === 'tmpfs' && !mount.options.includes('noexec') && bavail * bsize >= MEMORY_BYTES_MIN;
}

/**
 * Creates the temporary directory of this process and its children. By default it is in memory: on a shared disk, one
 * test's `npm install` can stall another test's `fdatasync` for seconds, and its leader then correctly steps down.
 */
export function temporaryDirectory(isOnDisk) {
  const isInMemory = !isOnDisk && process.env.TMPDIR === undefined && hasLargeMemoryDisk();
  const directory = mkdtempSync(join(isInMemory ? MEMORY : tmpdir(), 'kvraft-'));
  // Some tests run programs as another user.
  chmodSync(directory, 0o1777);
  process.env.TMPDIR = directory;
  return directory;
}

/** Gives this process and its children the lowest priority. Linux can schedule each session as a group; see sched(7). */
export async function lowerPriority() {
  const lowest = constants.priority.PRIORITY_LOW;
  setPriority(lowest);
  while (existsSync(AUTOGROUP))
    try {
      return writeFileSync(AUTOGROUP, String(lowest));
    } catch (error) {
      // The kernel allows users other than root ten changes a second in all.
      if (error.code !== 'EAGAIN') throw error;
      await setTimeout(100);
    }
}

/**
 * The processes that this one has started, directly or not. An orphan is recognized by its session or, if it is a
 * daemon, by the temporary directory that it has inherited.
 */
function ownProcesses(directory) {
  const all = readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map((name) => {
      const [state, parent, , session] = readProc(`${name}/stat`).split(') ').at(-1).split(' ');
      return { pid: Number(name), state, parent: Number(parent), session: Number(session) };
    })
    .filter(({ pid, state }) => pid !== process.pid && state !== 'Z');
  const own = new Set(
    all.filter(
      ({ pid, session }) =>
        session === process.pid || readProc(`${pid}/environ`).includes(`TMPDIR=${directory}`),
    ),
  );
  for (const { pid } of own) for (const child of all) if (child.parent === pid) own.add(child);
  return [...own].map(({ pid }) => pid);
}

/** Kills a process, or a process group if `pid` is negative. */
export function kill(pid) {
  try {
    process.kill(pid, 'SIGKILL');
  } catch (error) {
    if (error.code !== 'ESRCH') throw error;
  }
}

const KILL_MS_MAX = 60_000;

export function cleanUp(directory) {
  const deadlineMs = Date.now() + KILL_MS_MAX;
  // A process can start another one before the signal reaches it.
  while (isLinux) {
    const pids = ownProcesses(directory);
    if (pids.length === 0) break;
    if (Date.now() > deadlineMs) throw new Error(`cannot kill the processes ${pids.join(', ')}`);
    pids.forEach(kill);
  }
  for (const { path } of mounts().reverse())
    if (path.startsWith(`${directory}/`) && spawnSync('umount', ['--lazy', path]).status !== 0)
      throw new Error(`cannot unmount ${path}`);
  rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
}
