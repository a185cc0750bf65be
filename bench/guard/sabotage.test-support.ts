import { RingQueue } from '#dist/base/ring-queue.js';
import type { KvService } from '#dist/server/service/kv-service.js';
import type { Vfs, VfsFile } from '#dist/storage/wal/vfs.js';
import type { KeyChanged } from './guard-cluster.ts';

/** Disables group commit: each write starts only after the previous one has completed. */
export function oneAtATime(service: KvService): KvService {
  const waiting = new RingQueue<() => void>();
  let isBusy = false;
  const next = (): void => {
    const start = waiting.shift();
    isBusy = start !== undefined;
    start?.();
  };
  const write = service.write.bind(service);
  return Object.assign(service, {
    write(ops, deadlineMs, done, caller) {
      waiting.push(() =>
        write(
          ops,
          deadlineMs,
          (outcome) => {
            done(outcome);
            next();
          },
          caller,
        ),
      );
      if (!isBusy) next();
    },
  } satisfies Partial<KvService>);
}

/** Makes every read wait for a second read barrier. */
export function readTwice(service: KvService): KvService {
  const readBarrier = service.readBarrier.bind(service);
  service.readBarrier = (deadlineMs, done) => readBarrier(deadlineMs, () => readBarrier(deadlineMs, done));
  return service;
}

/** Stops the state machine from reporting which keys changed. */
export const withoutKeys = (): KeyChanged => () => undefined;

const wrapped = (vfs: Vfs, wrap: (file: VfsFile) => VfsFile): Vfs => ({
  ...vfs,
  open: (path, create) => wrap(vfs.open(path, create)),
  createPreallocated: (path, size, done) =>
    vfs.createPreallocated(path, size, (error, file) => done(error, file === null ? null : wrap(file))),
});

const file = (inner: VfsFile, changed: Partial<VfsFile>): VfsFile => ({
  size: () => inner.size(),
  read: (position, length) => inner.read(position, length),
  write: (buffers, position, done) => inner.write(buffers, position, done),
  sync: (done) => inner.sync(done),
  writeSync: (buffers, position) => inner.writeSync(buffers, position),
  syncSync: () => inner.syncSync(),
  truncate: (size, done) => inner.truncate(size, done),
  truncateSync: (size) => inner.truncateSync(size),
  close: () => inner.close(),
  ...changed,
});

/** Syncs every file twice. */
export const syncTwice = (vfs: Vfs): Vfs =>
  wrapped(vfs, (inner) =>
    file(inner, {
      sync: (done) => inner.sync((error) => (error === null ? inner.sync(done) : done(error))),
    }),
  );

/** Performs every write twice. */
export const writeTwice = (vfs: Vfs): Vfs =>
  wrapped(vfs, (inner) =>
    file(inner, {
      write: (buffers, position, done) =>
        inner.write(buffers, position, (error) =>
          error === null ? inner.write(buffers, position, done) : done(error),
        ),
    }),
  );
