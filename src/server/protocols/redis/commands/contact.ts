/** `REPLCONF kvraft <json>`, with which one `redis-server` contacts another. */
import { decodeUtf8, encodeUtf8 } from '../../../../base/byte-strings.ts';
import { withoutMapping } from '../../../../base/loopback.ts';
import { KvraftError } from '../../../../common/errors.ts';
import type { Permissions } from '../../../../state/access/permissions.ts';
import type { RedisClient, ResultOrTask } from '../redis-client.ts';
import { LOADING_FILES, REPLICA_USERS_VARIABLE, type Replication } from '../replication.ts';
import { error } from '../wire/resp-replies.ts';

/** Whether the user has everything that a member has: all keys, and the users. */
export function isFullAdministrator(permissions: Permissions | null): boolean {
  if (permissions === null) return true;
  if (permissions.mayAll('manage')) return !permissions.denies('acl|setuser');
  return (
    !permissions.deniesAny && permissions.grants('acl|setuser') && permissions.patternRules.includes('~*')
  );
}

export function answerContact(client: RedisClient, replication: Replication, request: string): ResultOrTask {
  const { principal, userName } = client;
  if (
    !isFullAdministrator(principal.enforcedPermissions) &&
    !replication.users.includes(decodeUtf8(userName))
  ) {
    principal.wasDenied('permission', { command: 'replconf' });
    const reason =
      `the user ${userName} is not an administrator, and a replica can change every key and user: set masteruser to a ` +
      `user with all commands on all keys, or list ${userName} in ${REPLICA_USERS_VARIABLE} on the primary`;
    replication.noteRefusal(decodeUtf8(reason));
    return error(`NOPERM ${reason}`);
  }
  if (client.setup.cluster.snapshots?.isLoading === true) return error(LOADING_FILES);
  const { localAddress = '', isEncrypted = false } = principal.peer;
  const { guard } = principal;
  return (done) =>
    void replication
      .answer(decodeUtf8(request), { localHost: withoutMapping(localAddress), isEncrypted })
      .then(
        (reply) => guard.run(done, encodeUtf8(reply)),
        (failure: unknown) =>
          failure instanceof KvraftError
            ? guard.run(done, error(`ERR ${encodeUtf8(failure.message)}`))
            : guard.fail(failure),
      );
}
