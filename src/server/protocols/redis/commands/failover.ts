/**
 * The commands with which Sentinels and start scripts steer Redis's replication. They exist only where `replicaof` has joined servers.
 * They can move the leadership, and never change the members.
 */
import { parseInteger } from '../../../../api/redis/numbers.ts';
import { OK } from '../../../../api/redis/reply.ts';
import { encodeUtf8 } from '../../../../base/byte-strings.ts';
import { KvraftError } from '../../../../common/errors.ts';
import { commandDenial } from '../../../../state/access/permissions.ts';
import { arityError, option } from '../../../../state/redis/arguments.ts';
import { parseFlags } from '../../../../state/redis/flags.ts';
import { NO_KEYS } from '../../../../state/redis/key-spec.ts';
import { formedSet, type ReplicaSet } from '../cluster-view.ts';
import type { Handler, PortCommand, RedisClient, Result, ResultOrTask, Task } from '../redis-client.ts';
import { nameOf } from '../sentinel/addresses.ts';
import { masterOf } from '../sentinel/monitor.ts';
import { replicasFor } from '../sentinel/roles.ts';
import { error } from '../wire/resp-replies.ts';

const NO_GOOD_REPLICA = error('NOGOODSLAVE No suitable replica to promote');

const later =
  ({ principal: { guard } }: RedisClient, run: () => Promise<Result>): Task =>
  (done) =>
    void run().then(
      (result) => guard.run(done, result),
      (failure: unknown) =>
        failure instanceof KvraftError
          ? guard.run(done, error(`ERR ${encodeUtf8(failure.message)}`))
          : guard.fail(failure),
    );

const transfer = (client: RedisClient, members: ReplicaSet, server: number): Task =>
  later(client, () => members.transfer(server).then(() => OK));

function lead(client: RedisClient, members: ReplicaSet): ResultOrTask {
  const { cluster } = client.setup;
  const { id } = cluster.own();
  if (cluster.leader() === id) return OK;
  if (members.canLead(id)) return transfer(client, members, id);
  return error(
    'ERR this server cannot become the primary, because it has no vote or has replica-priority 0: ' +
      'choose a replica whose slave_priority in INFO is not 0',
  );
}

function replicaOf(client: RedisClient, [, host = '', portText = '']: readonly string[]): ResultOrTask {
  const { cluster } = client.setup;
  const members = formedSet(cluster);
  const port = parseInteger(portText);
  const isPromotion = option(host) === 'no' && option(portText) === 'one';
  if (!isPromotion && (port === null || port < 0 || port > 65_535)) return error('ERR Invalid master port');
  client.killsLocally = true;
  const wanted = { host, port: port ?? 0 };
  const master = nameOf(masterOf(cluster).data);
  if (nameOf(wanted) === master) return OK;
  if (members === null)
    return error(
      `ERR this server is waiting to join ${master}: to change that, restart it with another replicaof`,
    );
  if (isPromotion) return lead(client, members);
  const stranger = error(
    `ERR ${nameOf(wanted).slice(0, 300)} is not a member of this server's cluster, and REPLICAOF never changes the members: ` +
      'to join another cluster, start a server with replicaof and an empty directory',
  );
  return later(client, async () => ((await members.hasMemberAt(wanted)) ? OK : stranger));
}

function failOver(client: RedisClient, [, , name]: readonly string[]): ResultOrTask {
  const { cluster, monitor } = client.setup;
  if (name !== cluster.masterName) return error('ERR No such master with that name');
  const members = formedSet(cluster);
  if (members === null || cluster.leader() === null) return NO_GOOD_REPLICA;
  const choose: Task = (done) => {
    const [best] = replicasFor(client)
      .filter(({ id }) => members.canLead(id) && !monitor.healthOf(id).isDown)
      .toSorted((a, b) => monitor.healthOf(b.id).appliedIndex - monitor.healthOf(a.id).appliedIndex);
    if (best === undefined) done(NO_GOOD_REPLICA);
    else transfer(client, members, best.id)(done);
  };
  return (done) => monitor.whenProbed(() => client.principal.guard.run(choose, done));
}

/** A Sentinel queues this command in the same transaction as REPLICAOF, and ignores its reply. */
const rewrite: Handler = () => error('ERR kvraft does not rewrite its configuration: change the file');

/**
 * These commands are in no ACL category, so `-@dangerous` would leave them allowed. They therefore also need the permission for
 * CLIENT KILL, which the user of a Sentinel has.
 */
const row = (name: string, arity: number, run: Handler): PortCommand => ({
  name,
  // The other ports report an unknown command, whatever its arguments.
  arity: -1,
  flags: parseFlags('slow admin'),
  keys: NO_KEYS,
  run(client, args) {
    if (args.length !== arity) return arityError(name);
    return client.administers('client|kill')
      ? run(client, args)
      : error(`NOPERM ${commandDenial(client.userName, name)}`);
  },
});

export const failoverCommands: readonly PortCommand[] = [
  row('replicaof', 3, replicaOf),
  row('slaveof', 3, replicaOf),
  row('config|rewrite', 2, rewrite),
  row('sentinel|failover', 3, failOver),
];
