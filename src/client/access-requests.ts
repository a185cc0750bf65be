import { KvraftError } from '../base/errors.ts';
import { parseReply, type AccessPage, type OpResult } from '../protocols/rpc/wire/rpc-replies.ts';
import { capacityError, excessOf, tooNew, type AccessChange } from '../protocols/rpc/wire/rpc-requests.ts';
import type { CallOptions } from './options.ts';
import type { Sender } from './sender.ts';

/** Why a change was not made, by what the servers say of it. */
export type Reasons = { readonly [S in OpResult['status']]?: KvraftError };

/** Has the servers change what stands beside the keys: users, roles and quotas. */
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
  throw reasons[status] ?? new KvraftError('INTERNAL', `the servers refused with ${status}`);
}

/** All that the servers tell of that, page by page. */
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
    // A server of the first release does not know the question.
    const isOld = error instanceof KvraftError && error.code === 'INVALID_ARGUMENT';
    throw (isOld && tooNew([{ op: 'access', change: null }], 1)) || error;
  }
}
