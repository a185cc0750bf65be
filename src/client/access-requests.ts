import { KvraftError } from '../base/errors.ts';
import { parseReply, type AccessPage, type OpResult } from '../protocols/rpc/wire/rpc-replies.ts';
import { capacityError, excessOf, tooNew, type AccessChange } from '../protocols/rpc/wire/rpc-requests.ts';
import type { CallOptions } from './options.ts';
import type { Sender } from './sender.ts';

/** The error to throw for each result status that rejects a change. */
export type Reasons = { readonly [S in OpResult['status']]?: KvraftError };

/** Sends a change to users, roles or quotas, and throws if it is rejected. */
export async function changeAccess(
  sender: Sender,
  change: AccessChange,
  { signal, timeout }: CallOptions,
  reasons: Reasons,
): Promise<void> {
  const excess = excessOf(change);
  if (excess !== null) throw excess;
  // The operation is encoded later: copy the caller's arrays now.
  const op = { op: 'access', change: structuredClone(change) } as const;
  const { status } = await sender.perform(op, {
    ...(signal !== undefined && { signal }),
    ...(timeout !== undefined && { timeout }),
  });
  if (status === 'ok') return;
  if (status === 'too-large') throw capacityError(change);
  throw (
    reasons[status] ?? new KvraftError('INTERNAL', `the server rejected the change with status ${status}`)
  );
}

/** Lists users, roles and quotas, page by page. */
export async function* accessPages(sender: Sender, options: CallOptions): AsyncGenerator<AccessPage, void> {
  for (let after: string | null = ''; after !== null;) {
    const page = await pageFrom(sender, after, options);
    yield page;
    after = page.next;
  }
}

async function pageFrom(sender: Sender, after: string, options: CallOptions): Promise<AccessPage> {
  try {
    return await sender.ask({ type: 'access', after }, parseReply.access, options);
  } catch (error) {
    // A release 1 server does not know this request type.
    const isOld = error instanceof KvraftError && error.code === 'INVALID_ARGUMENT';
    throw (isOld && tooNew([{ op: 'access', change: null }], 1)) || error;
  }
}
