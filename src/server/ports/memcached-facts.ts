import type { MemcachedFacts } from '../protocols/memcached/memcached-stats.ts';
import { memcachedVersion } from '../protocols/memcached/wire/memcached-requests.ts';
import type { Clock } from '../../base/clock.ts';
import type { Store } from '../../storage/store/store.ts';
import type { KvStateMachine } from '../../state/machine/machine.ts';
import type { Admission } from '../listeners/admission.ts';
import type { KvService } from '../service/kv-service.ts';

const MS_PER_S = 1_000;
const US_PER_S = 1_000_000;

/** Formats CPU time as memcached does: seconds with six decimals. */
const seconds = (us: number): string => (us / US_PER_S).toFixed(6);

interface FactsContext {
  readonly service: Pick<KvService, 'settings'>;
  readonly clock: Clock;
  readonly admission: Admission;
  readonly machine: KvStateMachine;
  readonly measured: () => { readonly store: Pick<Store, 'entryBytesOnDisk' | 'dirtyBytes'> };
  readonly config: { readonly clientThreads: number };
}

/** The server statistics that the memcached `stats` command reports, under memcached's names. */
export function memcachedFacts(port: number, context: FactsContext): MemcachedFacts {
  const { service, clock, admission, machine, config } = context;
  const startedMs = clock.monotonicMs();
  const evictions = () => [...machine.quotas].flatMap(({ eviction }) => eviction ?? []);
  const bytesMax = (): number => machine.quotas.find('')?.limits.bytes ?? 0;
  /** Like memcached's, it includes the overhead of each item. */
  const storedBytes = (): number => {
    const { store } = context.measured();
    return store.entryBytesOnDisk + store.dirtyBytes + machine.space.liveValueBytes;
  };
  return {
    items: () => machine.keyCount,
    evictions: () => evictions().reduce((sum, { evicted }) => sum + evicted, 0),
    general() {
      const quota = machine.quotas.find('');
      const { userCPUTime, systemCPUTime } = process.resourceUsage();
      return [
        ['pid', process.pid],
        ['uptime', Math.floor((clock.monotonicMs() - startedMs) / MS_PER_S)],
        ['time', Math.floor(clock.wallMs() / MS_PER_S)],
        ['version', memcachedVersion],
        ['implementation', 'kvraft'],
        ['pointer_size', 64],
        ['rusage_user', seconds(userCPUTime)],
        ['rusage_system', seconds(systemCPUTime)],
        ['max_connections', admission.connectionsMax],
        ['curr_connections', admission.connections],
        // Programs compare it with the limit, so under a quota it is what that counts.
        ['bytes', quota?.used.bytes ?? storedBytes()],
        ['limit_maxbytes', bytesMax()],
        ['accepting_conns', 1],
        ['threads', config.clientThreads + 1],
      ];
    },
    settings: () => [
      ['maxbytes', bytesMax()],
      ['maxconns', admission.connectionsMax],
      ['tcpport', port],
      ['udpport', 0],
      ['inter', 'NULL'],
      ['verbosity', 0],
      ['evictions', evictions().length > 0 ? 'on' : 'off'],
      ['cas_enabled', 'yes'],
      ['item_size_max', service.settings.requests.valueBytesMax],
      ['maxconns_fast', 'yes'],
      ['flush_enabled', 'yes'],
      ['dump_enabled', 'yes'],
      ['shutdown_command', 'no'],
    ],
  };
}
