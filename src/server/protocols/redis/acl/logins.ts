/** The logins that follow Redis's rules: that of `default` without a password, and the end of a deleted user's connections. */
import { ruleRoleOf } from '../../../../api/access-change.ts';
import { CHANNEL, channelKey, PATTERN, SHARD_CHANNEL } from '../../../../state/redis/pubsub.ts';
import { FAILOVER_CHANNELS } from '../../../service/redis/subscriptions.ts';
import { DEFAULT_USER, type RedisClient, type RedisSetup } from '../redis-client.ts';

/** Whether clients are the user `default` without logging in. Only the ports of a `redis.conf` allow that. */
export function isDefaultOpen({
  cluster: { acl },
  service,
}: Pick<RedisSetup, 'cluster' | 'service'>): boolean {
  const user = acl && service.gate.access.users.get(DEFAULT_USER);
  if (user === undefined || user.isOff === true) return false;
  if (user.roles.includes(ruleRoleOf(DEFAULT_USER))) return user.password?.input === 'none';
  return acl?.wasDefaultOpen === true;
}

/** Returns false if `default` is not open. */
export function logInAsDefault(client: RedisClient): boolean {
  const login = isDefaultOpen(client.setup) ? client.setup.service.gate.byCertificate(DEFAULT_USER) : null;
  if (login !== null) client.principal.enter((client.login = { ...login, lasts: true }));
  return login !== null;
}

/** Whether the client's user has been deleted, or its rules no longer grant one of its subscriptions. */
export function isRevoked({ login, principal, topics, setup }: RedisClient): boolean {
  if (login?.lasts === true && setup.service.gate.access.users.get(login.user)?.id !== login.id) return true;
  const permissions = topics && principal.enforcedPermissions;
  if (topics === null || permissions?.hasRules !== true) return false;
  const isAllowed = (channel: string): boolean =>
    FAILOVER_CHANNELS.includes(channel) || permissions.mayUse('read', channelKey(channel));
  return (
    ![...topics[CHANNEL], ...topics[SHARD_CHANNEL]].every(isAllowed) ||
    ![...topics[PATTERN]].every((pattern) => permissions.maySubscribe(pattern))
  );
}
