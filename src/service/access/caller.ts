import { KvraftError } from '../../base/errors.ts';
import { unguarded, type Guard } from '../../base/guard.ts';
import type { Right } from '../../kv/access/permissions.ts';
import { SERVER } from '../../kv/commands.ts';
import type { Op } from '../../kv/ops.ts';
import type { OpResult } from '../../kv/replies.ts';
import type { Auditor } from './auditor.ts';

/** Who sends requests. Refusals of a server that is behind may be out of date: `proposal-check.ts` asks anew. */
export interface Caller {
  /** As the log knows him: the id of a user, `SERVER`, or 0 as long as nobody knows him. */
  readonly userId: number;
  /** Whether nothing that he asks for is checked or counted, as where there are neither users nor quotas. */
  readonly isFree: boolean;
  /** The service invokes the caller's callbacks through it. */
  readonly guard: Guard;
  /** These operations of his were done: who makes a lease, or keeps it alive, holds it. */
  sawDone?(ops: readonly Op[], results: readonly OpResult[]): void;
  /** Has the audit log know what he does; absent where there is none. */
  readonly auditor?: Auditor | null;
  /** Why he may not do this to this key; null: he may. */
  refusal(right: Right, key: string): KvraftError | null;
  /** Why he may not do that to any key, or, without a right, why he may not do anything; null: he may. */
  refusalOfAny(right?: Right): KvraftError | null;
  /** The same of operations, by the right that each needs: `index` of the error is the place of the first that he may not do. */
  refusalOf(ops: readonly Op[]): KvraftError | null;
  /** Counts a request for each of these keys. Why they have to wait, by the quotas of the keys; null: they do not. */
  rateRefusal(keys: Iterable<string>): KvraftError | null;
}

/** The server itself, which may do everything. */
export const insider: Caller = {
  userId: SERVER,
  isFree: true,
  guard: unguarded,
  refusal: () => null,
  refusalOfAny: () => null,
  refusalOf: () => null,
  rateRefusal: () => null,
};

export const unauthenticated = (message: string): KvraftError => new KvraftError('UNAUTHENTICATED', message);

export const denied = (user: string, action: string, index?: number): KvraftError =>
  new KvraftError('PERMISSION_DENIED', `user ${JSON.stringify(user)} may not ${action}`, {
    ...(index !== undefined && { index }),
  });
