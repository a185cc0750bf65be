export { dumpWal } from './dump.ts';
export { lockDirectory, type DirectoryLock } from './directory-lock.ts';
export { nodeVfs } from './node-vfs.ts';
export type { Done, Vfs, VfsFile } from './vfs.ts';
export { openWal, type WalOptions } from './wal.ts';
export type { RecoveredLog, Wal, WalBatch, WalEvents } from './wal-types.ts';
