/**
 * Stores the `SyncRecord` so that release 6, which knows no guard (`start-guard.ts`), works after a rollback. It must not take the guard
 * for a change by Redis, so the record lists that file. It must also move the guard aside at its first save, which it does only if
 * `isWriteBack` is false. `ownHashes` therefore has the files that kvraft has written.
 */
import { createHash } from 'node:crypto';
import { MANIFEST_GUARD } from '../../migration/aof/guard.ts';
import { manifestOf, type Fingerprint } from './redis-files.ts';
import type { FileNames } from './settings.ts';

interface Files {
  readonly files: readonly Fingerprint[];
  readonly names?: FileNames;
  readonly isWriteBack: boolean;
}

const GUARD_HASH = createHash('sha256').update(MANIFEST_GUARD).digest('hex');

export function toStored(record: Files): object {
  const { files, names, isWriteBack } = record;
  const guard = names === undefined ? [] : [{ name: manifestOf(names), hash: GUARD_HASH, stamp: '' }];
  const ownHashes = isWriteBack ? files.map(({ hash }) => hash) : [];
  return { ...record, files: [...files, ...guard], isWriteBack: false, ownHashes };
}

export function fromStored<Record extends Files>(
  stored: Record & { readonly ownHashes?: readonly string[] },
): Record {
  const files = stored.files.filter(({ hash }) => hash !== GUARD_HASH);
  const isOwn = files.length > 0 && files.every(({ hash }) => stored.ownHashes?.includes(hash));
  return { ...stored, files, isWriteBack: stored.isWriteBack || isOwn };
}
