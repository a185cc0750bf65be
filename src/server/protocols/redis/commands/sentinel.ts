/**
 * Every server is also a Sentinel. All servers accept all commands, but naming the leader saves a client's writes one
 * network hop.
 */
import { createHash } from 'node:crypto';
import type { Timer } from '../../../../base/clock.ts';
import { CHANNEL } from '../../../../state/redis/pubsub.ts';
import { map, NULL_ARRAY, type Reply } from '../../../../api/redis/reply.ts';
import { FAILOVER_CHANNELS } from '../../../service/redis/subscriptions.ts';
import type { ResultOrTask, PortCommand, RedisAddress, RedisClient, RedisSetup } from '../redis-client.ts';
import { error } from '../wire/resp-replies.ts';

const CHECK_EVERY_MS = 500;

/** The leader if it has a known Redis port, and otherwise this server. */
function masterOf({ cluster, masters }: RedisSetup): RedisAddress {
  const leader = cluster.leader();
  const master = cluster.others().find(({ id }) => id === leader) ?? cluster.own();
  masters.set(master.id, master);
  return master;
}

/** Clients distinguish Sentinels by this id. */
const runIdOf = ({ host, port }: RedisAddress): string =>
  createHash('sha1').update(`${host}:${port}`).digest('hex');

function describe(server: RedisAddress, name: string, more: Record<string, string | number>): Reply {
  const fields = { name, ip: server.host, port: server.port, runid: runIdOf(server), ...more };
  return map(Object.entries(fields).flat().map(String));
}

function describeMaster(client: RedisClient): Reply {
  const { cluster } = client.setup;
  return describe(masterOf(client.setup), cluster.masterName, {
    ...{ flags: 'master', 'role-reported': 'master', 'num-slaves': 0 },
    ...{ 'num-other-sentinels': cluster.others().length, quorum: cluster.quorum() },
  });
}

const describeSentinels = (client: RedisClient): Reply =>
  client.setup.cluster.others().map((server) => describe(server, runIdOf(server), { flags: 'sentinel' }));

function masterAddress({ setup }: RedisClient, [, , name]: readonly string[]): ResultOrTask {
  const { host, port } = masterOf(setup);
  return name === setup.cluster.masterName ? [host, String(port)] : NULL_ARRAY;
}

/** A subcommand whose argument is the master name. */
const ofMaster = (name: string, reply: (client: RedisClient) => Reply): PortCommand => ({
  name: `sentinel|${name}`,
  arity: 3,
  run: (client, args) =>
    args[2] === client.setup.cluster.masterName ? reply(client) : error('ERR No such master with that name'),
});

export const sentinelCommands: readonly PortCommand[] = [
  { name: 'sentinel|get-master-addr-by-name', arity: 3, run: masterAddress },
  { name: 'sentinel|masters', arity: 2, run: (client) => [describeMaster(client)] },
  { name: 'sentinel|myid', arity: 2, run: ({ setup }) => runIdOf(setup.cluster.own()) },
  ofMaster('master', describeMaster),
  ofMaster('sentinels', describeSentinels),
  ofMaster('replicas', () => []),
  ofMaster('slaves', () => []),
];

/**
 * Notifies this server's subscribers when a former leader stops responding: node-redis listens for `+sdown`, and ioredis for
 * `+switch-master`. A change of the leader alone is not announced, because clients would drop working connections and send
 * their commands twice.
 */
export function announceFailovers(setup: RedisSetup): Timer {
  const { cluster, clock, service, masters } = setup;
  const { subscriptions } = service.redis;
  const publish = (channel: string, payload: string): void =>
    subscriptions.publishLocally({ kind: CHANNEL, channel, payload, key: null });
  const check = (): void => {
    timer = clock.setTimer(CHECK_EVERY_MS, check);
    if (cluster.leader() === null) return;
    const master = masterOf(setup);
    if (!FAILOVER_CHANNELS.some((channel) => subscriptions.hasSubscribers(channel))) return;
    for (const { id, host, port } of masters.values()) {
      if (id === master.id || id === cluster.own().id) continue;
      cluster.probe(id, (isUp) => {
        if (isUp || !masters.delete(id)) return;
        const former = `${cluster.masterName} ${host} ${port}`;
        publish('+sdown', `master ${former}`);
        publish('+switch-master', `${former} ${master.host} ${master.port}`);
      });
    }
  };
  let timer = clock.setTimer(CHECK_EVERY_MS, check);
  return { cancel: () => timer.cancel() };
}
