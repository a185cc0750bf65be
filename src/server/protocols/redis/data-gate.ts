/** When the ports of `redis-server` delay or refuse commands, mostly those that use keys, scripts or channels. */
import type { RedisError } from '../../../api/redis/reply.ts';
import { encodeUtf8 } from '../../../base/byte-strings.ts';
import { option } from '../../../state/redis/arguments.ts';
import type { Command } from '../../../state/redis/command.ts';
import { portRowsByName } from '../../../state/redis/port-commands.ts';
import type { RedisCluster } from './cluster-view.ts';
import { loginError, NO_LOGIN, type PortCommand, type RedisClient } from './redis-client.ts';
import { LOADING_CLUSTER, LOADING_FILES } from './replication.ts';
import { error } from './wire/resp-replies.ts';

export const NO_REPLICAS = error('NOREPLICAS Not enough good replicas to write.');

const OPENED_EARLY = 'LOADING this connection was opened before kvraft had its data: connect again';

const PORT_COMMANDS = /^(exec|watch|sync|[ps]?subscribe|pubsub\|.*)$/;

export const usesData = (command: Command | PortCommand): boolean =>
  'access' in command || PORT_COMMANDS.test(command.name);

const CONFIG_CHANGES = /^(config\|set|acl\|(setuser|deluser|load|save))$/;

/**
 * Whether a command waits for `Replication.configDelay`. The configuration would undo an earlier change of users or settings. Logins wait
 * only if its users were edited, because replicas and probes must log in before there is a quorum.
 */
export function needsConfig(
  client: RedisClient,
  { name }: Command | PortCommand,
  args: readonly string[],
): boolean {
  const isLogin = name === 'auth' || (name === 'hello' && args.some((arg) => option(arg) === 'auth'));
  return isLogin ? client.setup.cluster.replication?.ownRules !== null : CONFIG_CHANGES.test(name);
}

/** As in Redis, only the commands with the flag `loading` run while the server loads its files. */
export function loadingRefusal(client: RedisClient, command: Command | PortCommand): RedisError | null {
  if (client.setup.cluster.snapshots?.isLoading !== true) return null;
  // In a MULTI block, ECHO and SELECT have other rows.
  if ((portRowsByName.get(command.name) ?? command).flags.has('loading')) return null;
  return client.isGuest ? NO_LOGIN : error(LOADING_FILES);
}

/**
 * Answers every command of an early client, whose login would fail as if its password were wrong. Once the users have arrived, it has to
 * reconnect: it would not repeat its login, and protected mode has not checked it.
 */
export function refuseEarlyClient(client: RedisClient): RedisError {
  client.isQuitting = !client.awaitsCluster;
  return client.setup.service.gate.areUsersUnknown
    ? loginError(client.principal.refusal)
    : error(client.isQuitting ? OPENED_EARLY : LOADING_CLUSTER);
}

/** The error for all commands that use data, or null. */
export function dataRefusal(client: RedisClient): RedisError | null {
  const refusal = client.setup.cluster.replication?.refusal ?? '';
  if (refusal === '') return null;
  return client.isGuest ? NO_LOGIN : error(encodeUtf8(refusal));
}

/** The `min-replicas-to-write` in effect. */
export const replicasMinOf = ({
  replication,
  replicaSet,
}: Pick<RedisCluster, 'replication' | 'replicaSet'>): number =>
  replication === undefined ? 0 : Math.max(replication.replicasMin, replicaSet?.replicasMin() ?? 0);

/** As in Redis, messages and the script cache need no replicas. */
const NO_WRITES = /^(s?publish$|script\|)/;

/** Whether `min-replicas-to-write` refuses a command. A script counts as a write unless it is known to be read-only. */
export function lacksReplicas(
  client: RedisClient,
  command: Command | PortCommand,
  args: readonly string[],
): boolean {
  const { cluster, service } = client.setup;
  const wanted = replicasMinOf(cluster);
  if (wanted === 0 || !('access' in command) || !service.redis.scripts.needsLog(command, args)) return false;
  return (cluster.replicaSet?.goodReplicas() ?? 0) < wanted && !NO_WRITES.test(command.name);
}
