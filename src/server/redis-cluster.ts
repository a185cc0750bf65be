import { memoryUsage } from '../base/memory-usage.ts';
import type { RedisAddress, RedisCluster } from './protocols/redis/redis-client.ts';
import { askAll } from './admin/client.ts';
import { majorityOf } from './cluster/resilience.ts';
import type { ListenerContext } from './listener-context.ts';
import { programVersion } from './program-version.ts';

const MS_PER_S = 1_000;
const US_PER_S = 1_000_000;
const MIB = 1_024 * 1_024;

/** What the Redis listener on this port needs to know about its server and the cluster. */
export function redisCluster(port: number, context: ListenerContext): RedisCluster {
  const { config, directory, own, clock, replicator, admin } = context;
  const startedMs = clock.monotonicMs();
  const address: RedisAddress = { id: own.id, host: own.hostname, port };
  return {
    masterName: config.redisMasterName,
    own: () => address,
    others: () =>
      directory.servers.flatMap(({ id, hostname: host, listeners }) => {
        const port = listeners.find(({ protocol }) => protocol === 'redis')?.port;
        return id === own.id || port === undefined ? [] : { id, host, port };
      }),
    leader: () => replicator.leaderServer(),
    quorum: () => majorityOf(context.status().voters.length),
    info(section) {
      if (section === 'Server') {
        const uptime = Math.floor((clock.monotonicMs() - startedMs) / MS_PER_S);
        return {
          ...{ kvraft_version: programVersion, kvraft_server_id: own.id, process_id: process.pid },
          ...{ uptime_in_seconds: uptime, uptime_in_days: Math.floor(uptime / 86_400) },
        };
      }
      if (section === 'Memory') {
        const { rss, heapUsed, external } = memoryUsage();
        const used = heapUsed + external;
        return { used_memory: used, used_memory_human: `${(used / MIB).toFixed(2)}M`, used_memory_rss: rss };
      }
      if (section !== 'CPU') return {};
      const { user, system } = process.cpuUsage();
      return { used_cpu_sys: (system / US_PER_S).toFixed(6), used_cpu_user: (user / US_PER_S).toFixed(6) };
    },
    askAll(request, done) {
      const servers = [...new Set([own.id, ...directory.servers.map(({ id }) => id)])];
      // A field without a value would arrive as null, which is not a valid filter.
      const fields = Object.fromEntries(Object.entries(request).filter(([, value]) => value !== undefined));
      const ask = (server: number): Promise<unknown> =>
        admin.ask(server, { ask: 'redis-clients', ...fields });
      void askAll<{ lines: string[] }>(servers, ask, 'lines').then(({ responses }) =>
        done(responses.flatMap(({ answer }) => answer.lines)),
      );
    },
    probe: (server, done) =>
      void admin.ask(server, { ask: 'process' }).then(
        () => done(true),
        () => done(false),
      ),
  };
}
