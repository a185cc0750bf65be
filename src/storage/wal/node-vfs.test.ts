import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import fs, {
  constants,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import type { Clock } from '../../base/clock.ts';
import { describeFault } from '../store/backend.ts';
import { createPrng } from '../../base/prng.ts';
import { remainder } from '../../base/remainder.ts';
import { nodeVfs } from './node-vfs.ts';
import type { VfsFile } from './vfs.ts';
import {
  batch,
  entries,
  entry,
  hardState,
  summary,
  withEntries,
} from '#test/support/storage/wal/wal-bench.js';
import { openWal } from './wal.ts';

const clock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => 0,
  setTimer: (delayMs, callback) => {
    const handle = setTimeout(callback, delayMs);
    return { cancel: () => clearTimeout(handle) };
  },
  defer: setImmediate,
  nextTurn: setImmediate,
};

function directoryOf(context: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-wal-'));
  context.after(() => rmSync(directory, { recursive: true }));
  return directory;
}

const written = (file: VfsFile, buffers: readonly Uint8Array[], position: number): Promise<Error | null> =>
  new Promise((resolve) => file.write(buffers, position, resolve));

test('files are written, read, renamed and removed', async (context) => {
  const directory = directoryOf(context);
  nodeVfs.makeDirectory(`${directory}/a/b`);
  const path = `${directory}/a/b/one`;
  assert.throws(() => nodeVfs.open(path, false), { code: 'ENOENT' });
  const file = nodeVfs.open(path, true);
  assert.equal(await written(file, [Buffer.from('hello '), Buffer.from(''), Buffer.from('world')], 2), null);
  file.writeSync([Buffer.from('>'), Buffer.from('>')], 0);
  assert.equal(await new Promise((resolve) => file.sync(resolve)), null);
  file.syncSync();
  assert.equal(file.size(), 13);
  assert.equal(Buffer.from(file.read(2, 100)).toString(), 'hello world');
  assert.equal(file.read(13, 5).length, 0);
  assert.equal(await new Promise((resolve) => file.truncate(10, resolve)), null);
  assert.equal(file.size(), 10);
  file.truncateSync(7);
  file.close();
  assert.equal(Buffer.from(nodeVfs.readFile(path)).toString(), '>>hello');
  nodeVfs.rename(path, `${directory}/a/b/two`);
  nodeVfs.makeDirectory(`${directory}/a/b/folder`);
  assert.deepEqual(nodeVfs.list(`${directory}/a/b`), ['two']);
  nodeVfs.syncDirectory(`${directory}/a/b`);
  const open = nodeVfs.openDirectory(`${directory}/a/b`);
  assert.equal(await new Promise((resolve) => open.sync(resolve)), null);
  open.close();
  nodeVfs.remove(`${directory}/a/b/two`);
  assert.equal(nodeVfs.exists(`${directory}/a/b/two`), false);
  assert.throws(() => nodeVfs.openDirectory(`${directory}/none`), { code: 'ENOENT' });
});

test('a write with more buffers than the system accepts in one call completes', async (context) => {
  const file = nodeVfs.open(`${directoryOf(context)}/file`, true);
  const buffers = Array.from({ length: 5_000 }, (_, at) => Buffer.from([at % 251, at % 13]));
  assert.equal(await written(file, buffers, 10), null);
  assert.deepEqual(Buffer.from(file.read(10, 20_000)), Buffer.concat(buffers));
  file.writeSync(buffers, 0);
  assert.deepEqual(Buffer.from(file.read(0, 10_000)), Buffer.concat(buffers));
  file.close();
});

test('the remainder of a short write starts at the first unwritten byte', () => {
  const buffers = ['abc', '', 'de', 'f'].map((text) => Buffer.from(text));
  const whole = Buffer.concat(buffers);
  for (let count = 0; count <= whole.length; count++) {
    assert.deepEqual(Buffer.concat(remainder(buffers, count)), whole.subarray(count));
  }
});

test('a file reader reads from any offset and stops at the end of the file', (context) => {
  const path = `${directoryOf(context)}/file`;
  const whole = Buffer.from(Array.from({ length: 1_000 }, (_, at) => at % 251));
  writeFileSync(path, whole);
  const reader = nodeVfs.openReader(path);
  assert.equal(reader.size(), 1_000);
  for (const [position, length, found] of [
    [0, 1_000, 1_000],
    [700, 200, 200],
    [700, 400, 300],
    [1_000, 8, 0],
  ] as const) {
    const bytes = Buffer.alloc(length);
    assert.equal(reader.read(bytes, position), found);
    assert.deepEqual(bytes.subarray(0, found), whole.subarray(position, position + found));
  }
  reader.close();
});

for (const [name, size] of [
  ['of whole blocks', 3 * 1024 * 1024 + 12_288],
  ['that cannot be written directly', 1024 * 1024 + 1_001],
] as const)
  test(`a preallocated file ${name} has its blocks allocated and contains only zeroes`, async (context) => {
    const path = `${directoryOf(context)}/file`;
    const file = await new Promise<VfsFile>((resolve, reject) =>
      nodeVfs.createPreallocated(path, size, (error, made) =>
        made === null ? reject(error!) : resolve(made),
      ),
    );
    assert.equal(file.size(), size);
    assert.ok(statSync(path).blocks * 512 >= size);
    assert.ok(file.read(0, size).every((byte) => byte === 0));
    file.close();
  });

test('a file system that refuses direct writes still gets a preallocated file', async (context) => {
  const { open } = fs;
  const { mock } = context.mock.method(fs, 'open', (path: string, flags: number, ...rest: [never]) =>
    open((flags & constants.O_DIRECT) === 0 ? path : `${path}/refused`, flags, ...rest),
  );
  syncBuiltinESMExports();
  try {
    const path = `${directoryOf(context)}/file`;
    const file = await new Promise<VfsFile | null>((resolve) =>
      nodeVfs.createPreallocated(path, 65_536, (_error, made) => resolve(made)),
    );
    assert.equal(file?.size(), 65_536);
    file.close();
  } finally {
    mock.restore();
    syncBuiltinESMExports();
  }
});

/** Returns the open flags of this process's descriptors for `path`. */
function flagsOf(path: string): number[] {
  const descriptors = readdirSync('/proc/self/fd').filter((descriptor) => {
    try {
      return readlinkSync(`/proc/self/fd/${descriptor}`) === path;
    } catch {
      return false; // This descriptor was used to list the directory and is closed now.
    }
  });
  return descriptors.map((descriptor) => {
    const flags = /^flags:\s+(\d+)$/m.exec(readFileSync(`/proc/self/fdinfo/${descriptor}`, 'utf8'))?.[1];
    return Number.parseInt(flags ?? '', 8);
  });
}

test('on Linux, where sync is a no-op, log files are opened with O_DSYNC', async (context) => {
  if (process.platform !== 'linux') return context.skip('this platform uses a separate sync call');
  const directory = realpathSync(directoryOf(context));
  const opened = nodeVfs.open(`${directory}/opened`, true);
  const made = await new Promise<VfsFile | null>((resolve) =>
    nodeVfs.createPreallocated(`${directory}/made`, 4_096, (_, file) => resolve(file)),
  );
  for (const name of ['opened', 'made']) {
    const flags = flagsOf(`${directory}/${name}`);
    assert.equal(flags.length, 1);
    for (const each of flags) assert.equal(each & constants.O_DSYNC, constants.O_DSYNC);
  }
  opened.close();
  made?.close();
});

test('a detached file is unlinked immediately and then freed incrementally from its end', async (context) => {
  const path = `${directoryOf(context)}/large`;
  const file = nodeVfs.open(path, true);
  file.writeSync([Buffer.alloc(9 * 1024 * 1024, 1)], 0);
  const free = nodeVfs.detach(path);
  assert.equal(nodeVfs.exists(path), false);
  assert.equal(file.size(), 9 * 1024 * 1024);
  await new Promise<void>((resolve) => free(resolve));
  assert.equal(file.size(), 1024 * 1024, 'the last chunk is freed when the file is closed');
  file.close();
});

const STARVED = `
  import fs from 'node:fs';
  const [, module, folder] = process.argv;
  const { nodeVfs } = await import(module);
  const open = nodeVfs.openDirectory(folder);
  try {
    for (;;) fs.openSync('/dev/null');
  } catch {}
  const free = nodeVfs.detach(folder + '/file');
  open.sync((error) => free(() => fs.writeSync(1, String(error))));`;

test('a process with no free file descriptors can still sync directories and remove files', (context) => {
  const directory = directoryOf(context);
  writeFileSync(`${directory}/file`, 'x');
  const module = new URL('node-vfs.js', import.meta.url).href;
  const command = 'ulimit -n 40; exec "$0" --input-type=module -e "$@"';
  const said = execFileSync('sh', ['-c', command, process.execPath, STARVED, module, directory]);
  assert.equal(said.toString(), 'null');
  assert.deepEqual(nodeVfs.list(directory), []);
});

test('a failure to create a file is reported with its error code', async (context) => {
  const path = `${directoryOf(context)}/none/file`;
  const error = await new Promise<Error | null>((resolve) =>
    nodeVfs.createPreallocated(path, 4_096, resolve),
  );
  assert.equal((error as NodeJS.ErrnoException).code, 'ENOENT');
});

test('preallocation fails up front if the file would not fit on the disk', async (context) => {
  const directory = directoryOf(context);
  const error = await new Promise<Error | null>((resolve) =>
    nodeVfs.createPreallocated(`${directory}/file`, 2 ** 52, resolve),
  );
  assert.equal((error as NodeJS.ErrnoException).code, 'ENOSPC');
  assert.equal(describeFault(error), 'ENOSPC: the disk is full', 'clients learn the reason without the path');
  assert.deepEqual(nodeVfs.list(directory), []);
});

test('a write to a full device fails with ENOSPC', async () => {
  const full = nodeVfs.open('/dev/full', false);
  const error = await written(full, [Buffer.from('x')], 0);
  assert.equal((error as NodeJS.ErrnoException).code, 'ENOSPC');
  full.close();
});

test('the log works on the real file system', async (context) => {
  const directory = directoryOf(context);
  const options = { segmentBytes: 65_536, prng: createPrng(1), clock };
  const events = {
    onFatal: (error: Error) => assert.fail(error),
    onSpace: () => assert.fail('there is space'),
  };
  const { wal } = openWal(nodeVfs, directory, options, events);
  const append = (list: ReturnType<typeof entries>): Promise<void> =>
    new Promise((resolve) => wal.append(batch(list, hardState(1, 0)), resolve));
  await Promise.all([append(entries(1, 500)), append(entries(501, 900)), append(entries(901, 2_000))]);
  assert.equal(wal.durableIndex, 2_000);
  await append([entry(1_999, 2)]);
  wal.compact(1_000, 1);
  assert.equal(await new Promise((resolve) => wal.close(resolve)), null);
  const next = openWal(nodeVfs, directory, options, events);
  const found = summary(withEntries({ ...next, entries: next.wal.entries }));
  assert.equal(found.base, '1000/1');
  assert.equal(found.entries.length, 999);
  assert.equal(found.entries.at(-1), '1999/2');
  assert.equal(next.wal.bytesOnDisk, statBytes(directory));
  assert.equal(await new Promise((resolve) => next.wal.close(resolve)), null);
});

function statBytes(directory: string): number {
  return nodeVfs.list(directory).reduce((sum, name) => sum + statSync(`${directory}/${name}`).size, 0);
}

test('creating a directory syncs its parents', { skip: process.platform !== 'linux' }, (context) => {
  const top = mkdtempSync(join(tmpdir(), 'kvraft-vfs-'));
  context.after(() => rmSync(top, { recursive: true }));
  const synced: string[] = [];
  const { fsyncSync } = fs;
  const { mock } = context.mock.method(fs, 'fsyncSync', (descriptor: number) => {
    synced.push(readlinkSync(`/proc/self/fd/${descriptor}`));
    fsyncSync(descriptor);
  });
  syncBuiltinESMExports();
  context.after(() => {
    mock.restore();
    syncBuiltinESMExports();
  });
  nodeVfs.makeDirectory(join(top, 'a', 'b'));
  assert.deepEqual(synced.toSorted(), [top, join(top, 'a')]);
  // The process that created the directory may have been killed before it synced the parent.
  nodeVfs.makeDirectory(join(top, 'a', 'b'));
  assert.deepEqual(synced.slice(2), [join(top, 'a')]);
});
