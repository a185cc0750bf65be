/** Tries changes of users, roles, quotas and settings on a local copy, with the rules of the state machine. It sends only reads. */
import { isRoleChange, type AccessChange, type Grants, type UserChange } from '../../api/access-change.ts';
import type { Op } from '../../api/ops.ts';
import type { OpResult, OpStatus } from '../../api/replies.ts';
import { assert } from '../../base/assert.ts';
import { accessPages } from '../../client/access-manager.ts';
import type { AccessInfo, Client } from '../../client/index.ts';
import { bytesText } from '../../client/input.ts';
import { KvClient } from '../../client/kv-client.ts';
import { Sender } from '../../client/sender.ts';
import { KvraftError } from '../../common/errors.ts';
import { liftRefusal, type UsersAndRoles } from '../../server/service/access/restrictions.ts';
import { Access } from '../../state/access/access.ts';
import { StateHash } from '../../state/format/state-hash.ts';
import { MemoryStorage } from '../../state/values/memory-storage.ts';

export class TrialSender extends Sender {
  readonly #client: Client;

  constructor(client: Client) {
    super(KvClient.partsOf(client));
    this.#client = client;
  }

  override async perform(op: Op): Promise<OpResult> {
    assert(op.op === 'access' && op.change !== null, 'the managers send only access changes');
    const status = await statusOf(op.change, this.#client);
    const refusal = isRoleChange(op.change) ? liftRefusal(await usersAndRoles(this), [op.change]) : null;
    if (refusal !== null) throw refusal;
    return { status } as OpResult;
  }
}

async function usersAndRoles(sender: Sender): Promise<UsersAndRoles> {
  const pages = await Array.fromAsync(accessPages(sender, {}));
  const roles = pages.flatMap((page) => page.roles);
  return {
    users: new Map(pages.flatMap(({ users }) => users).map((user) => [user.name, user])),
    roles: new Map(
      roles.map(({ name, renamed, ...grants }): [string, Grants] => [
        name,
        // The new names are secret, and make no difference here.
        { ...grants, ...(renamed && { rename: renamed.map((command) => [command, '']) }) },
      ]),
    ),
  };
}

async function statusOf(change: AccessChange, client: Client): Promise<OpStatus> {
  const info = await client.access.list();
  const copy = copyOf(info);
  const isOwnPassword =
    change.action === 'set-user' && change.user === info.user && change.roles === undefined;
  const needsAdministrator = info.isOn ? !isOwnPassword : change.action === 'switch' && change.on;
  if (needsAdministrator && !copy.permissionsOf(info.user ?? '').mayAll('manage'))
    throw new KvraftError('PERMISSION_DENIED', 'this change needs the login of an administrator');
  if (change.action === 'set-settings' || change.action === 'set-quota') return 'ok';
  // The copy has a version of its own.
  if (change.action !== 'remove-quota')
    return copy.change({ ...(change as UserChange), version: copy.version }, 0);
  const quotas = await client.quotas.list();
  return quotas.some(({ prefix }) => bytesText(prefix, 'a prefix') === change.prefix) ? 'ok' : 'not-found';
}

/** Has what decides whether a change is accepted. */
function copyOf({ isOn, users, roles }: AccessInfo): Access {
  const copy = new Access(
    new MemoryStorage(),
    new StateHash(),
    { databases: () => 0, describe: () => undefined },
    () => null,
  );
  for (const { name, manage } of roles)
    copy.change(
      {
        action: 'set-role',
        role: name,
        grants: { read: [], write: [], manage: manage.includes('') ? [''] : [] },
      },
      0,
    );
  for (const { name: user, roles: own, isOff = false, tokens } of users) {
    copy.change({ action: 'set-user', user, roles: own, isOff }, 0);
    for (const { id } of tokens) copy.change({ action: 'add-token', user, token: id, hash: '', ttlMs: 0 }, 0);
  }
  copy.change({ action: 'switch', on: isOn }, 0);
  return copy;
}
