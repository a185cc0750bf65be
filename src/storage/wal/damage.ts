import { KvraftError } from '../../common/errors.ts';
import { REBUILD_OPTION } from '../../common/rebuild-option.ts';

/**
 * The error for durable log data that is lost or changed. It is never ignored: a server that continued with a
 * partial log could vote twice in a term, or acknowledge entries that it no longer has.
 */
export function damaged(path: string, offset: number, what: string): KvraftError {
  return new KvraftError(
    'LOG_DAMAGED',
    `${path}, byte ${offset}: ${what}. Start this server with ${REBUILD_OPTION} to get a fresh copy from the others, ` +
      'or restore a backup into a new cluster if there are no others',
  );
}
