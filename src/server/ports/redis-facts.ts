/** The fields of INFO and the parameters of CONFIG GET that describe the process and its configuration. */
import { createHash } from 'node:crypto';
import { machine, release, totalmem, type } from 'node:os';
import { memoryUsage } from '../../base/memory-usage.ts';
import type { ListenerContext } from './listener-context.ts';
import { keepAliveDelayMs } from '../listeners/socket-port.ts';
import { programVersion } from '../../common/program-version.ts';
import { sizeFields, type Fields } from '../protocols/redis/cluster-view.ts';

const MS_PER_S = 1_000;
const US_PER_S = 1_000_000;

/** Redis's ids have 40 hexadecimal digits. */
const idOf = (text: string): string => createHash('sha1').update(text).digest('hex');

function memoryInfo(): Fields {
  const { rss, heapUsed, external } = memoryUsage();
  const used = heapUsed + external;
  // The system records the peak of the resident memory only.
  const peak = Math.max(used, process.resourceUsage().maxRSS * 1_024);
  return {
    ...sizeFields('used_memory', used),
    ...sizeFields('used_memory_rss', rss),
    ...sizeFields('used_memory_peak', peak),
    used_memory_peak_perc: `${((100 * used) / peak).toFixed(2)}%`,
    ...sizeFields('total_system_memory', totalmem()),
  };
}

function cpuInfo(): Fields {
  const { user, system } = process.cpuUsage();
  const seconds = (us: number): string => (us / US_PER_S).toFixed(6);
  return {
    ...{ used_cpu_sys: seconds(system), used_cpu_user: seconds(user) },
    ...{ used_cpu_sys_children: seconds(0), used_cpu_user_children: seconds(0) },
  };
}

/** Returns a function that gives the fields of a section of INFO. See `RedisSettings` for `replacedClusters`. */
export function processInfo(
  { own, config, clock, admin, measured }: ListenerContext,
  replacedClusters: () => readonly string[] = () => [],
): (section: string) => Fields {
  const startedMs = clock.monotonicMs();
  const fixed = {
    ...{ kvraft_version: programVersion, kvraft_server_id: own.id, process_id: process.pid },
    ...{ os: `${type()} ${release()} ${machine()}`, arch_bits: /64|s390x/.test(process.arch) ? 64 : 32 },
    ...{ run_id: idOf(admin.processId), io_threads_active: Number(config.clientThreads > 0) },
  };
  const sections: Readonly<Record<string, () => Fields>> = {
    Server() {
      const uptime = Math.floor((clock.monotonicMs() - startedMs) / MS_PER_S);
      return { ...fixed, uptime_in_seconds: uptime, uptime_in_days: Math.floor(uptime / 86_400) };
    },
    Memory: memoryInfo,
    Persistence() {
      const { replica, wal } = measured();
      return {
        aof_last_write_status: replica.diskRefusal === '' ? 'ok' : 'err',
        aof_current_size: wal.bytesOnDisk,
      };
    },
    Replication() {
      const former = [...new Set([...replacedClusters(), ...measured().replica.formerClusterIds])];
      const members = measured().replica.engine.members.length;
      return {
        master_replid: idOf(measured().replica.clusterId),
        // A Sentinel recognizes the successor of its cluster by these.
        ...(former.length > 0 && { kvraft_former_replids: former.map(idOf).join() }),
        // This distinguishes a leader whose replicas are down from a single server.
        ...(members > 1 && { kvraft_members: members }),
      };
    },
    CPU: cpuInfo,
  };
  return (section) => sections[section]?.() ?? {};
}

export const processParameters = (port: number, { own, config }: ListenerContext): Fields => ({
  bind: own.bind ?? '* -::*',
  'io-threads': config.clientThreads + 1,
  'tcp-keepalive': keepAliveDelayMs / MS_PER_S,
  'tls-port': config.tls === null ? 0 : port,
  'tls-auth-clients': config.tls?.clientCertAuth === true ? 'yes' : 'no',
});
