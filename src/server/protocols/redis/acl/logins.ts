/** The logins that follow Redis's rules: that of `default` without a password, and the end of a deleted user's connections. */
import { DEFAULT_USER, ruleRoleOf } from '../../../../api/access-change.ts';
import type { AccessView } from '../../../../state/access/access.ts';
import { CHANNEL, channelKey, PATTERN, SHARD_CHANNEL } from '../../../../state/redis/pubsub.ts';
import { isOpenChannel } from '../../../service/redis/subscriptions.ts';
import type { RedisClient } from '../redis-client.ts';
import type { ConfiguredAcl } from './configured.ts';
import { admitsLogin } from './own-rules.ts';

/** Whether the users of a `redis.conf` let its clients be the user `default` without logging in. */
export function needsNoPassword(acl: ConfiguredAcl, { users }: AccessView): boolean {
  const user = users.get(DEFAULT_USER);
  if (user === undefined || user.isOff === true) return false;
  return user.roles.includes(ruleRoleOf(DEFAULT_USER)) ? user.password?.input === 'none' : acl.wasDefaultOpen;
}

/** Whether a client is the user `default` without logging in: at the ports of a `redis.conf`, or as a legacy client. */
export function isDefaultOpen({ setup, principal }: Pick<RedisClient, 'setup' | 'principal'>): boolean {
  const { acl } = setup.cluster;
  const { access, legacy } = setup.service.gate;
  if (acl === undefined) return legacy.admitsAnonymous(principal);
  return needsNoPassword(acl, access) && admitsLogin({ setup }, DEFAULT_USER, null);
}

/** Returns false if `default` is not open. */
export function logInAsDefault(client: RedisClient): boolean {
  const login = isDefaultOpen(client) ? client.setup.service.gate.byCertificate(DEFAULT_USER) : null;
  if (login !== null) client.principal.enter((client.login = { ...login, lasts: true }));
  return login !== null;
}

/** Whether the client's user has been deleted, or its rules no longer grant one of its subscriptions. */
export function isRevoked({ login, principal, topics, setup }: RedisClient): boolean {
  if (login?.lasts === true && setup.service.gate.access.users.get(login.user)?.id !== login.id) return true;
  const permissions = topics && principal.enforcedPermissions;
  if (topics === null || permissions?.hasRules !== true) return false;
  const areAllowed = (kind: typeof CHANNEL | typeof SHARD_CHANNEL): boolean =>
    [...topics[kind]].every(
      (channel) =>
        isOpenChannel(permissions, kind, channel) || permissions.mayUse('read', channelKey(channel)),
    );
  return (
    !areAllowed(CHANNEL) ||
    !areAllowed(SHARD_CHANNEL) ||
    ![...topics[PATTERN]].every((pattern) => permissions.maySubscribe(pattern))
  );
}
