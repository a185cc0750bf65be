import type { KvraftError } from '../../base/errors.ts';
import type { OpStatus } from '../../kv/replies.ts';
import { binaryStatus, type BinaryStatus, type BinaryWrite } from './wire/memcached-binary-requests.ts';

/** A failure status and its human-readable reason. */
export type BinaryFault = readonly [status: BinaryStatus, reason: string];

/** memcached's reply to an unauthenticated client. */
export const unauthenticated: BinaryFault = [binaryStatus.unauthenticated, 'Auth failure.'];

const pastQuota: BinaryFault = [binaryStatus.outOfMemory, 'Quota exceeded'];

export const notFound: BinaryFault = [binaryStatus.notFound, 'Not found'];

/** Returns the failure for an operation's status, or null if it succeeded. */
export function faultOf(kind: BinaryWrite['kind'], status: OpStatus): BinaryFault | null {
  switch (status) {
    case 'ok':
    case 'deleted':
      return null;
    case 'not-found':
      return kind === 'append' || kind === 'prepend' ? [binaryStatus.notStored, 'Not stored.'] : notFound;
    case 'exists':
    case 'version-mismatch':
      return [binaryStatus.exists, 'Data exists for key.'];
    case 'too-large':
      return [binaryStatus.tooLarge, 'Too large.'];
    case 'quota-exceeded':
      return pastQuota;
    case 'not-a-number':
      return [binaryStatus.notANumber, 'Non-numeric server-side value for incr or decr'];
    default:
      // No operation of this protocol should produce another status.
      return [binaryStatus.internal, 'Not executed'];
  }
}

/** The failure for an error. It lets the client distinguish "not executed" from an unknown outcome. */
export function faultOfError({ code, outcome }: KvraftError): BinaryFault {
  if (outcome === 'unknown') {
    return [binaryStatus.internal, `Unknown outcome (${code}): it may or may not have been executed`];
  }
  if (code === 'UNAUTHENTICATED') return unauthenticated;
  if (code === 'PERMISSION_DENIED') return [binaryStatus.denied, 'Permission denied'];
  if (code === 'QUOTA_EXCEEDED') return pastQuota;
  return code === 'NO_SPACE'
    ? [binaryStatus.outOfMemory, 'Out of memory']
    : [binaryStatus.temporary, `Not executed (${code})`];
}
