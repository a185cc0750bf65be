import type { BinaryWrite } from './wire/memcached-binary-requests.ts';
import { ttlOf } from './wire/memcached-requests.ts';
import type { WriteOp } from '../../service/kv-service.ts';
import { flushOp, whens } from './memcached-ops.ts';

/** The store operation for a binary request, which is the same as for the text command of that name. */
export function binaryOpOf(request: BinaryWrite, wallMs: number): WriteOp {
  switch (request.kind) {
    case 'set':
    case 'add':
    case 'replace': {
      const { kind, key, value, flags, exptime, version } = request;
      const put = { key, value, flags, ttlMs: ttlOf(exptime, wallMs) };
      return version === 0 ? { op: 'set', ...put, when: whens[kind] } : { op: 'cas', ...put, version };
    }
    case 'append':
    case 'prepend': {
      const { kind, key, value, version } = request;
      return { op: kind, key, value, when: 'present', version };
    }
    case 'delete':
      return { op: 'delete', key: request.key, version: request.version };
    case 'incr':
    case 'decr': {
      const { kind, key, delta, initial, exptime, version } = request;
      const ttlMs = ttlOf(exptime, wallMs);
      return { op: 'increment', key, by: delta, down: kind === 'decr', initial, ttlMs, version };
    }
    case 'touch':
    case 'gat': {
      const { key, exptime } = request;
      return { op: 'visit', key, ttlMs: ttlOf(exptime, wallMs), vivifyTtlMs: null, recacheMs: null };
    }
    case 'flush_all':
      return flushOp(request, wallMs);
  }
}
