import { ProtectedModeError, KvraftError } from '../../../common/errors.ts';
import type { OpStatus } from '../../../api/replies.ts';
import type { MemcachedRequest } from './wire/memcached-requests.ts';
import type { WriteResult } from '../../service/kv-service.ts';
import type { Stat } from './memcached-stats.ts';

const pastQuota = 'SERVER_ERROR quota exceeded';
/** The replies that classic and meta commands have in common. */
const faultLines: Partial<Record<OpStatus, string>> = {
  'too-large': 'SERVER_ERROR object too large for cache',
  'quota-exceeded': pastQuota,
  'not-a-number': 'CLIENT_ERROR cannot increment or decrement non-numeric value',
  'wrong-type': 'CLIENT_ERROR the key is a Redis collection',
};
/** The reply for a status that no operation of this protocol should produce. */
const unforeseen = 'SERVER_ERROR not executed';

/** The reply line for a classic (non-meta) command, given the result of its operation. */
export function lineOf(kind: MemcachedRequest['kind'], { status, value }: WriteResult): string {
  switch (status) {
    case 'ok':
    case 'won':
      return value === undefined ? doneLine(kind) : Buffer.from(value).toString('latin1');
    case 'deleted':
      return 'DELETED';
    case 'not-found':
      return kind === 'replace' || kind === 'append' || kind === 'prepend' ? 'NOT_STORED' : 'NOT_FOUND';
    case 'exists':
      return 'NOT_STORED';
    case 'version-mismatch':
      return 'EXISTS';
    default:
      return faultLines[status] ?? unforeseen;
  }
}

function doneLine(kind: MemcachedRequest['kind']): string {
  if (kind === 'flush_all') return 'OK';
  return kind === 'touch' ? 'TOUCHED' : 'STORED';
}

/** The return code of a meta command for the status of its operation, or an error line. */
export function metaCodeOf(kind: MemcachedRequest['kind'], isCas: boolean, status: OpStatus): string {
  switch (status) {
    case 'ok':
    case 'won':
    case 'deleted':
      return 'HD';
    case 'not-found':
      return kind === 'ms' && !isCas ? 'NS' : 'NF';
    case 'exists':
      return 'NS';
    case 'version-mismatch':
      return 'EX';
    default:
      return faultLines[status] ?? unforeseen;
  }
}

/** The reply to `stats`, without the last line ending. `stats` is null if the group does not exist. */
export function statsLines(group: string, stats: readonly Stat[] | null): string {
  if (stats === null) {
    return group.startsWith('detail') ? 'CLIENT_ERROR usage: stats detail dump' : 'ERROR';
  }
  if (group === 'reset') return 'RESET';
  return [...stats.map(([name, value]) => `STAT ${name} ${value}`), 'END'].join('\r\n');
}

/**
 * The error for a retried request whose original reply is lost and cannot be rebuilt, because its key has changed
 * since.
 */
export const overtaken = new KvraftError('INTERNAL', 'the key has changed since', { outcome: 'unknown' });

/** The reply line for a failed request. It lets the client distinguish "not executed" from an unknown outcome. */
export function errorLine(error: KvraftError): string {
  const { code, outcome, message } = error;
  if (error instanceof ProtectedModeError) return `CLIENT_ERROR ${message}`;
  if (outcome === 'unknown')
    return `SERVER_ERROR unknown outcome (${code}): it may or may not have been executed`;
  if (code === 'UNAUTHENTICATED') return 'CLIENT_ERROR unauthenticated';
  if (code === 'PERMISSION_DENIED') return 'CLIENT_ERROR permission denied';
  if (code === 'QUOTA_EXCEEDED') return pastQuota;
  return code === 'NO_SPACE'
    ? 'SERVER_ERROR out of memory storing object'
    : `SERVER_ERROR not executed (${code})`;
}
