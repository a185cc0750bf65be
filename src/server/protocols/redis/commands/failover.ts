/** The commands with which Sentinels, operators and start scripts steer Redis's replication. Only the ports of `redis-server` have them. */
import { parseInteger } from '../../../../api/redis/numbers.ts';
import { OK, RedisError } from '../../../../api/redis/reply.ts';
import { encodeUtf8 } from '../../../../base/byte-strings.ts';
import { KvraftError } from '../../../../common/errors.ts';
import { commandDenial } from '../../../../state/access/permissions.ts';
import { arityError, option } from '../../../../state/redis/arguments.ts';
import { hasArity } from '../../../../state/redis/command.ts';
import { parseFlags } from '../../../../state/redis/flags.ts';
import { NO_KEYS } from '../../../../state/redis/key-spec.ts';
import { formedSet, type Endpoint, type ReplicaSet } from '../cluster-view.ts';
import type { Handler, PortCommand, RedisClient, Result, ResultOrTask, Task } from '../redis-client.ts';
import { LOADING_FILES, WITNESS_HOST, type Replication, type Role } from '../replication.ts';
import { replicasFor } from '../sentinel/roles.ts';
import { error, SYNTAX_ERROR } from '../wire/resp-replies.ts';

type Args = readonly string[];

const PORT_MAX = 65_535;
/** The longest time of a timer: about 24 days. */
const PAUSE_MS_MAX = 2 ** 31 - 1;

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

const roleOf = ({ setup }: RedisClient): Role => (setup.cluster.replication as Replication).role;

/** A false witness can at most split the cluster, which the permission for this command also allows in Redis. */
function answerWitness(client: RedisClient, report: string): ResultOrTask {
  const { snapshots, replication } = client.setup.cluster;
  if (snapshots?.isLoading === true) return error(LOADING_FILES);
  return later(client, async () => (replication as Replication).answerWitness(report));
}

function replicaOf(client: RedisClient, [, host = '', portText = '']: Args): ResultOrTask {
  if (host === WITNESS_HOST) return answerWitness(client, portText);
  const { cluster } = client.setup;
  const port = parseInteger(portText) ?? -1;
  const isPromotion = option(host) === 'no' && option(portText) === 'one';
  if (!isPromotion && (port < 0 || port > PORT_MAX)) return error('ERR Invalid master port');
  if (!isPromotion && !/^[\w.:%-]{1,255}$/.test(host)) return error('ERR Invalid master host');
  if (cluster.snapshots?.isLoading === true) return error(LOADING_FILES);
  client.killsLocally = true;
  // Both kinds of Sentinel give their connections such a name.
  const isBySentinel = client.name.startsWith('sentinel-');
  return later(client, async () => {
    if (isPromotion) await roleOf(client).promote(isBySentinel);
    else {
      const known = (await formedSet(cluster)?.memberAt({ host, port })) ?? null;
      await roleOf(client).follow({ host, port }, known, isBySentinel);
    }
    return OK;
  });
}

interface FailoverOptions {
  readonly to: Endpoint | null;
  readonly aborts: boolean;
}

/** A handover loses no write and has its own time limit, so TIMEOUT and FORCE are only checked. */
function parseFailover(args: Args): FailoverOptions | RedisError {
  const counts: Readonly<Record<string, number>> = { to: 2, timeout: 1, force: 0, abort: 0 };
  const given = new Map<string, Args>();
  for (let at = 1; at < args.length;) {
    const name = option(args[at++]);
    const count = Object.hasOwn(counts, name) ? (counts[name] as number) : Infinity;
    if (given.has(name) || at + count > args.length) return SYNTAX_ERROR;
    given.set(name, args.slice(at, (at += count)));
  }
  if (given.has('abort') && given.size > 1) return SYNTAX_ERROR;
  const [host, portText = '0'] = given.get('to') ?? [];
  const [port, timeout] = [portText, given.get('timeout')?.[0] ?? '1'].map(parseInteger);
  if (port == null || timeout == null) return error('ERR value is not an integer or out of range');
  if (timeout <= 0) return error('ERR FAILOVER timeout must be greater than 0');
  if (given.has('force') && !(given.has('to') && given.has('timeout')))
    return error('ERR FAILOVER with force option requires both a timeout and target HOST and IP.');
  return { to: host === undefined ? null : { host, port }, aborts: given.has('abort') };
}

function swapRoles(client: RedisClient, args: Args): ResultOrTask {
  const { cluster } = client.setup;
  const options = parseFailover(args);
  if (options instanceof RedisError) return options;
  if (options.aborts) return error('ERR No failover in progress.');
  if (cluster.leader() !== cluster.own().id || cluster.replication?.awaitedPrimary !== null)
    return error('ERR FAILOVER is not valid when server is a replica.');
  const members = formedSet(cluster);
  const [best] = (members?.followers() ?? []).toSorted(
    (a, b) => Number(members?.canLead(b.id)) - Number(members?.canLead(a.id)) || b.index - a.index,
  );
  if (members === null || best === undefined) return error('ERR FAILOVER requires connected replicas.');
  return later(client, async () => {
    const server = options.to === null ? best.id : await members.memberAt(options.to);
    if (server === null || server === cluster.own().id)
      return error('ERR FAILOVER target HOST and PORT is not a replica.');
    await roleOf(client).swapWith(server);
    return OK;
  });
}

function pause({ setup }: RedisClient, [, , time = '', mode = 'all', ...rest]: Args): Result {
  if (rest.length > 0) return SYNTAX_ERROR;
  if (!['all', 'write'].includes(option(mode))) return error('ERR CLIENT PAUSE mode must be WRITE or ALL');
  const durationMs = parseInteger(time);
  if (durationMs === null) return error('ERR timeout is not an integer or out of range');
  if (durationMs < 0) return error('ERR timeout is negative');
  setup.service.redis.clients.pauseFor(
    Math.min(durationMs, PAUSE_MS_MAX),
    option(mode) === 'all',
    setup.clock,
  );
  return OK;
}

function failOver(client: RedisClient, [, , name]: Args): ResultOrTask {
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
    if (!hasArity({ arity }, args)) return arityError(name);
    return client.administers('client|kill')
      ? run(client, args)
      : error(`NOPERM ${commandDenial(client.userName, name)}`);
  },
});

export const failoverCommands: readonly PortCommand[] = [
  row('replicaof', 3, replicaOf),
  row('slaveof', 3, replicaOf),
  row('failover', -1, swapRoles),
  row('client|pause', -3, pause),
  row('client|unpause', 2, ({ setup }) => (setup.service.redis.clients.unpause(), OK)),
  row('config|rewrite', 2, rewrite),
  row('sentinel|failover', 3, failOver),
];
