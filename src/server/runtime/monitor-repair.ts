/** Reopens a monitor exactly as `--rebuild` does: if it is stale and the others do not need its data, or after a recovery. */
import type { Timer } from '../../base/clock.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import type { Address } from '../../replication/net/tcp-sockets.ts';
import { isOtherCluster } from '../../replication/net/transport.ts';
import type { MemberId } from '../../replication/raft/types.ts';
import type { Damage } from '../../replication/replica/integrity/damage.ts';
import { isLaterIncarnation } from '../../replication/replica/members/membership.ts';
import { RETRY_MS } from '../integrity/integrity.ts';
import { majorityServes, statusesOf } from '../peers/admin-client.ts';
import { successorOf } from '../recovery/superseded.ts';
import type { MonitorStatus } from '../status/member-status.ts';
import type { ServerStatus } from '../status/status.ts';

export interface RunningViewServer {
  readonly status: () => MonitorStatus;
  stop(): Promise<void>;
}

export interface OpenMonitor extends RunningViewServer {
  readonly member: MemberId;
  readonly damage: Pick<Damage, 'onChange'>;
  /** Handles the request `rebuild`, like `Integrity.joinSuccessor`. */
  joinSuccessor: (clusterId: string) => Promise<string>;
}

interface RepairSetup {
  readonly others: readonly Address[];
  readonly servers: readonly Address[];
  readonly reopen: (rebuilds: boolean) => Promise<OpenMonitor>;
  readonly onFatal: (error: Error) => void;
}

export function withRepairs(
  first: OpenMonitor,
  { others, servers, reopen, onFatal }: RepairSetup,
): RunningViewServer {
  let monitor = first;
  let timer: Timer | null = null;
  let attempt = Promise.resolve();
  let isStopped = false;
  let isSuperseded = false;
  const wantsRepair = (): boolean =>
    !isStopped && (isSuperseded || monitor.status().verdict?.kind === 'stale');

  async function joinSuccessor(clusterId: string): Promise<string> {
    const successor = successorOf(clusterId, await statusesOf<ServerStatus>(servers));
    if (monitor.status().clusterId !== clusterId) return 'it has no data of this cluster';
    if (successor === undefined) return 'it does not reach the recovered server';
    isSuperseded = true;
    watch();
    return '';
  }

  function watch(): void {
    monitor.damage.onChange = watch;
    monitor.joinSuccessor = joinSuccessor;
    if (!wantsRepair()) return;
    timer ??= nodeClock.setTimer(RETRY_MS, () => {
      attempt = tryRepair().catch((error: unknown) =>
        onFatal(error instanceof Error ? error : new Error(messageOf(error))),
      );
    });
  }

  async function tryRepair(): Promise<void> {
    if ((isSuperseded || (await isDispensable(monitor, others))) && wantsRepair()) {
      await monitor.stop();
      monitor = await reopen(true).catch((error: unknown) => {
        // The others have lost their quorum meanwhile, and the data is unchanged.
        if (error instanceof KvraftError && error.code === 'UNREACHABLE') return reopen(false);
        throw error;
      });
      isSuperseded = false;
    }
    timer = null;
    watch();
  }

  watch();
  return {
    status: () => monitor.status(),
    async stop() {
      isStopped = true;
      timer?.cancel();
      await attempt;
      await monitor.stop();
    },
  };
}

/** Whether the others serve the same cluster without this monitor, and a rebuild would displace no later incarnation of it. */
async function isDispensable({ member, status }: OpenMonitor, others: readonly Address[]): Promise<boolean> {
  if (!(await majorityServes(others))) return false;
  const leader = (await statusesOf<MonitorStatus>(others)).find(({ role }) => role === 'leader');
  if (leader === undefined || isOtherCluster(leader.clusterId, status().clusterId)) return false;
  return !leader.members.some((each) => isLaterIncarnation(each, member));
}
