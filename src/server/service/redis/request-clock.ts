import type { Clock } from '../../../base/clock.ts';
import { supports } from '../../../common/releases.ts';
import type { LogTime } from '../../../replication/replica/time/log-time.ts';
import { EPOCH_TOLERANCE_MS } from '../../../state/legacy/request-clock.ts';
import type { KvStateMachine } from '../../../state/machine/machine.ts';
import type { WriteAlone } from './redis-service.ts';

const UPDATE_MS_MAX = 10_000;

export interface ClockSource {
  readonly isLeader: boolean;
  readonly logTime: Readonly<Pick<LogTime, 'nowMs' | 'isCurrent'>>;
}

/**
 * Before release 4, Redis requests set the cluster's wall clock (`state/legacy/request-clock.ts`). This decides what they carry, so
 * that only the leader's clock counts there too.
 */
export class RequestClock {
  readonly #replica: ClockSource;
  readonly #machine: KvStateMachine;
  readonly #clock: Clock;
  #isUpdating = false;

  /** Takes over `onClockCheck` of the replica. */
  constructor(replica: ClockSource, machine: KvStateMachine, clock: Clock, write: WriteAlone) {
    this.#replica = replica;
    this.#machine = machine;
    this.#clock = clock;
    (void this.#update, write);
  }

  /** The epoch for a request of this server, or 0 to use the replicated one. Only a cluster's first request needs a follower's. */
  get epochMs(): number {
    const replica = this.#replica;
    const machine = this.#machine;
    const counts =
      machine.epochMs === null
        ? replica.logTime.isCurrent
        : replica.isLeader && !supports(machine.release, 'clusterClock');
    return counts ? Math.max(0, Math.floor(this.#clock.wallMs()) - replica.logTime.nowMs()) : 0;
  }

  /** All clients may be connected to followers, so the leader sends a request of its own if the clock is off, as after downtime. */
  #update(write: WriteAlone): void {
    const { epochMs } = this;
    const isOff = Math.abs(epochMs - (this.#machine.epochMs ?? epochMs)) > EPOCH_TOLERANCE_MS.follower;
    if (epochMs === 0 || !isOff || this.#isUpdating) return;
    this.#isUpdating = true;
    const request = { database: 0, resp: 2, commands: [['TIME']] } as const;
    write(
      { op: 'redis', request },
      this.#clock.monotonicMs() + UPDATE_MS_MAX,
      () => (this.#isUpdating = false),
    );
  }
}
