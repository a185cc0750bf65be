import { computed, signal } from '@preact/signals';
import { editAccess, type AccessEdit } from '../../../api/access-edits.ts';
import type { Access, AccessChange, Role, User } from '../../../api/http/access.ts';
import { invalid, KvraftError } from '../../../common/errors.ts';
import { supports } from '../../../common/releases.ts';
import { whileVisible } from '../shell/visible.ts';
import { account, readAccount } from './account.ts';
import { isLeaderless, ownState } from './cluster.ts';
import { ApiError, callJson, isReached } from './request.ts';

type Page = Access & { readonly next: string | null };

const POLL_INTERVAL_MS = 5_000;

/** Null until the first response. */
export const access = signal<Access | null>(null);
export const accessFault = signal<ApiError | null>(null);

export const isChangeable = computed(() => isReached.value && !isLeaderless.value);

/** True if one of the user's roles can manage all keys. */
export const isAdministrator = (user: Pick<User, 'roles'>, roles: readonly Role[]): boolean =>
  roles.some(({ name, manage }) => user.roles.includes(name) && manage.includes(''));

let reads = 0;
/** Reads before this one are ignored, because they may have missed a change, or were made for another user. */
let shownRead = 0;

/** Unless the read fails, `access` is at least as new as this call when it resolves. */
export async function readAccess(): Promise<void> {
  const read = ++reads;
  try {
    const state = await readPages();
    if (read < shownRead) return;
    shownRead = read;
    access.value = state;
    accessFault.value = null;
    const own = state.users.find(({ name }) => name === state.user);
    const manages = !state.isOn || (own !== undefined && isAdministrator(own, state.roles));
    if (state.isOn !== account.value?.asksForUsers || manages !== account.value.manages) await readAccount();
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    // The login form handles a 401.
    if (read > shownRead && error.status !== 401) accessFault.value = error;
  }
}

export async function readPages(): Promise<Access> {
  const path = `v1/access?consistency=${isLeaderless.value ? 'stale' : 'linearizable'}`;
  let all: Page = await callJson('GET', path);
  while (all.next !== null) {
    const page: Page = await callJson('GET', `${path}&after=${all.next}`);
    all = {
      ...page,
      version: all.version,
      users: [...all.users, ...page.users],
      roles: [...all.roles, ...page.roles],
      quotas: [...all.quotas, ...page.quotas],
    };
  }
  return all;
}

/** Polls until the returned function is called, which also discards the data, because another user may log in next. */
export function watchAccess(): () => void {
  const stop = whileVisible(POLL_INTERVAL_MS, readAccess);
  return () => {
    stop();
    shownRead = ++reads;
    access.value = null;
    accessFault.value = null;
  };
}

/** Rejects with an `ApiError`. `token` is set for `create-token`. */
export const changeAccess = (change: AccessChange): Promise<{ readonly token?: string }> =>
  callJson('POST', 'v1/access', { json: change });

/** What a change does to roles or to the roles of an existing user, or null. */
export function editOf(change: AccessChange): AccessEdit | null {
  if (change.op === 'set-role' || change.op === 'remove-role') return { role: change.role };
  if (change.op !== 'set-user' || change.when !== 'present' || change.roles === undefined) return null;
  return { user: change.user };
}

/** Asks the server which restrictions a change of roles would lift. */
export async function liftedBy(change: AccessChange, signal?: AbortSignal): Promise<readonly string[]> {
  const request = { json: { ...change, dryRun: true }, isHarmless: true, signal };
  return (await callJson<{ readonly lifted: readonly string[] }>('POST', 'v1/access', request)).lifted;
}

/**
 * Like `changeAccess`, but rejects if another client has changed the role, the user's roles or the quota since `seen`, or if the change
 * lifts other restrictions than the `accepted` ones.
 */
export async function changeIfCurrent(
  change: AccessChange,
  seen: Access,
  accepted: readonly string[],
): ReturnType<typeof changeAccess> {
  if ('prefix' in change) return changeQuota(change, limitsIn(seen, change.prefix));
  const edit = editOf(change);
  if (edit === null) return changeAccess(change);
  await editAccess(edit, {
    seen,
    read: readPages,
    async write(ifVersion) {
      // The version ties the consent to the users and roles for which it was checked.
      const lifted = await liftedBy(change);
      if (!lifted.every((each) => accepted.includes(each)))
        throw invalid('this adds permissions: confirm that, or keep the restriction');
      const json = { ...change, ifVersion, liftRestrictions: lifted.length > 0 };
      return callJson('POST', 'v1/access', { json });
    },
  });
  return {};
}

async function changeQuota(
  change: Extract<AccessChange, { prefix: string }>,
  ifLimits: object | null,
): ReturnType<typeof changeAccess> {
  if (supports(ownState.value?.release ?? 1, 'conditionalQuotas'))
    return callJson('POST', 'v1/access', { json: { ...change, ifLimits } });
  // Until the upgrade is finished, a change between this read and the write goes unnoticed.
  if (JSON.stringify(limitsIn(await readPages(), change.prefix)) === JSON.stringify(ifLimits))
    return changeAccess(change);
  throw new KvraftError('VERSION_MISMATCH', 'another client has changed this quota, so nothing was saved');
}

function limitsIn({ quotas }: Access, prefix: string): object | null {
  const quota = quotas.find((each) => each.prefix === prefix);
  if (quota === undefined) return null;
  const { keys, bytes, requests, eviction, history } = quota;
  return {
    keys: keys.max ?? undefined,
    bytes: bytes.max ?? undefined,
    requests: requests ?? undefined,
    evict: eviction?.policy,
    history,
  };
}
