import { randomBytes } from 'node:crypto';
import { PRIVATE_DIRECTORY } from '../../base/private-files.ts';
import { hasCode, KvraftError, messageOf, refusedBySystem } from '../../common/errors.ts';
import { nodeVfs } from './node-vfs.ts';
import { lockByPipe } from './pipe-lock.ts';
import * as fs from 'node:fs';
import * as net from 'node:net';
import { resolve as absolutePath } from 'node:path';

/** This process's exclusive lock on a data directory. */
export interface DirectoryLock {
  /** Releases the lock. It is also released when the process exits for any reason. */
  release(): void;
}

/** The owner of a lock file: `unclear` if it closed the connection without a reply or the file has disappeared. */
type Owner = { readonly pid: string } | 'none' | 'unclear' | 'unknown-owner';

const LOCK = /^lock\.([0-9]+)$/;
const STARTING = 'lock.starting.';
/** The group and other permission bits of a file mode. */
const OTHERS = 0o077;
/** A holder that does not send its process id within this time is still assumed to hold the lock. */
const PID_TIMEOUT_MS = 1_000;
/** After this many unclear results, the owner is assumed to be alive. */
const ASKS_MAX = 5;

/**
 * Locks the directory for this process, creating it if needed. Fails with `DATA_LOCKED`, or with
 * `INVALID_CONFIG` if the directory is not writable.
 *
 * The lock is a listening socket in the directory. The kernel closes it exactly when the process exits, so
 * connecting to it shows reliably whether the owner is alive. A pid file cannot: ids are reused, and a
 * container sees different ids than its host. An abstract socket would need no file, but containers that
 * share a directory do not share the abstract namespace.
 *
 * Lock files are named `lock.<number>`. A stale one is never removed in order to reuse its name, because
 * another process could take the lock between the check and the removal. Instead, a process claims the next
 * number with `link`, which succeeds for only one of them. The socket listens before it gets that name, so it
 * never appears stale while its process is alive. The highest number holds the lock. That file is never
 * removed, so a slow process that claimed an outdated number will notice.
 */
export async function lockDirectory(directory: string): Promise<DirectoryLock> {
  makeWritable(directory);
  if (process.platform === 'win32') return { release: await lockByPipe(directory) };
  const own = `${STARTING}${process.pid}.${randomBytes(6).toString('hex')}`;
  const server = net.createServer((socket) => {
    socket.unref();
    socket.on('error', () => undefined);
    socket.end(`${process.pid}\n`);
  });
  server.unref();
  const release = (): void => void server.close();
  let short: SocketDirectory | undefined;
  try {
    short = socketDirectory(directory);
    await listen(server, `${short.path}/${own}`);
    const number = await takeNumber(directory, short.path, own);
    tidy(directory, number);
    closeToOthers(directory);
  } catch (error) {
    fs.rmSync(`${directory}/${own}`, { force: true });
    release();
    if (error instanceof KvraftError) throw error;
    throw new KvraftError(
      'DATA_LOCKED',
      `${directory} cannot be locked: ${messageOf(error)} (its file system must allow sockets and hard links)`,
      { cause: error },
    );
  } finally {
    short?.release();
  }
  return { release };
}

/** The paths in a directory, except the `lost+found` of a mount point, which belongs to root. */
const pathsIn = (directory: string): string[] =>
  fs.readdirSync(directory).flatMap((name) => (name === 'lost+found' ? [] : `${directory}/${name}`));

const isDirectory = (path: string): boolean =>
  fs.lstatSync(path, { throwIfNoEntry: false })?.isDirectory() === true;

function makeWritable(directory: string): void {
  try {
    nodeVfs.makeDirectory(directory);
    // Subdirectories may belong to another user who ran the server before.
    for (const path of [directory, ...pathsIn(directory).filter(isDirectory)])
      fs.accessSync(path, fs.constants.W_OK | fs.constants.X_OK);
  } catch (error) {
    throw refusedBySystem(`the data directory is not writable: ${messageOf(error)}`, error);
  }
}

/**
 * Removes group and other permissions from a file, or a directory and its contents, which earlier versions may have left open.
 */
function closeToOthers(path: string): void {
  let stats: fs.Stats | undefined;
  try {
    stats = fs.statSync(path);
    if ((stats.mode & OTHERS) !== 0) fs.chmodSync(path, stats.mode & PRIVATE_DIRECTORY);
  } catch {
    // The file belongs to another user, or the file system does not support permissions.
  }
  if (stats?.isDirectory() === true) for (const each of pathsIn(path)) closeToOthers(each);
}

async function takeNumber(directory: string, root: string, own: string): Promise<number> {
  for (let asks = 1; ; asks++) {
    const highest = highestNumber(directory);
    const owner = highest === 0 ? 'none' : await ask(`${root}/lock.${highest}`);
    if (owner === 'unclear' && asks < ASKS_MAX) continue;
    if (owner !== 'none') {
      const holder = typeof owner === 'string' ? 'another process' : `process ${owner.pid}`;
      throw new KvraftError('DATA_LOCKED', `${directory} is in use by ${holder}; stop it first`, {
        retryable: true,
      });
    }
    if (!tryLink(`${directory}/${own}`, `${directory}/lock.${highest + 1}`)) continue;
    if (highestNumber(directory) === highest + 1) return highest + 1;
    fs.rmSync(`${directory}/lock.${highest + 1}`, { force: true });
  }
}

function highestNumber(directory: string): number {
  return fs
    .readdirSync(directory)
    .reduce((highest, name) => Math.max(highest, Number(LOCK.exec(name)?.[1] ?? 0)), 0);
}

/** Returns false if the name already exists. */
function tryLink(from: string, to: string): boolean {
  try {
    fs.linkSync(from, to);
    return true;
  } catch (error) {
    if (hasCode(error, 'EEXIST')) return false;
    throw error;
  }
}

/** Removes outdated lock files. A process that still uses one of these names will find that the lock is held. */
function tidy(directory: string, number: number): void {
  for (const name of fs.readdirSync(directory)) {
    const passed = Number(LOCK.exec(name)?.[1] ?? Infinity) < number;
    if (passed || name.startsWith(STARTING)) fs.rmSync(`${directory}/${name}`, { force: true });
  }
}

function listen(server: net.Server, path: string): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen({ path, exclusive: true }, () => {
      server.removeListener('error', reject);
      resolve();
    });
  });
}

function ask(path: string): Promise<Owner> {
  return new Promise((resolve) => {
    let text = '';
    let connected = false;
    const socket = net.connect({ path });
    const answer = (owner: Owner): void => {
      socket.destroy();
      resolve(owner);
    };
    socket.setTimeout(PID_TIMEOUT_MS, () => answer('unknown-owner'));
    socket.on('connect', () => {
      connected = true;
    });
    socket.on('data', (chunk) => {
      text += chunk.toString('latin1');
    });
    socket.on('end', () => answer(text === '' ? 'unclear' : { pid: text.trim() }));
    socket.on('error', (error) => {
      if (hasCode(error, 'ECONNREFUSED')) answer('none');
      else answer(connected || hasCode(error, 'ENOENT') ? 'unclear' : 'unknown-owner');
    });
  });
}

/** macOS allows 104 bytes. The rest is for the name of the socket. */
const DIRECTORY_BYTES_MAX = 60;

interface SocketDirectory {
  readonly path: string;
  /** Makes the path invalid. Sockets that are already open keep working. */
  release(): void;
}

/** Socket paths are limited to about 100 bytes, so a socket in a deep directory is reached through a shorter path. */
function socketDirectory(directory: string): SocketDirectory {
  if (Buffer.byteLength(directory) <= DIRECTORY_BYTES_MAX)
    return { path: directory, release: () => undefined };
  if (fs.existsSync('/proc/self/fd')) {
    const descriptor = fs.openSync(directory, 'r');
    return { path: `/proc/self/fd/${descriptor}`, release: () => fs.closeSync(descriptor) };
  }
  // The usual temporary directory of macOS is itself too long.
  const parent = fs.mkdtempSync('/tmp/kvraft-');
  fs.symlinkSync(absolutePath(directory), `${parent}/data`);
  return {
    path: `${parent}/data`,
    release() {
      fs.unlinkSync(`${parent}/data`);
      fs.rmdirSync(parent);
    },
  };
}
