import { timings } from './timings.ts';

/** The requests in flight on a connection. */
export interface InFlight {
  /** The number of requests that expect a prompt reply. */
  readonly urgent: number;
  /** The number of all requests, including long polls. */
  readonly count: number;
  /** The total size of the requests' frames. */
  readonly bytes: number;
}

/** The action for a connection: none, send a ping, or close it. */
export type Diagnosis = 'fine' | 'ask' | 'dead';

/**
 * Tracks whether a server is alive and has a leader. The server is pinged while requests are in flight, and
 * is considered dead if nothing arrives afterwards. Time is counted in ticks, so that a pause of this process
 * counts as only one.
 */
export class Liveness {
  /** The ticks since data last arrived. The connection resets this to 0 whenever it receives data. */
  silentTicks = 0;
  #ticksSinceAsked = 0;
  #isAsked = false;
  #leaderlessTicks: number;

  constructor(knowsLeader: boolean) {
    this.#leaderlessTicks = knowsLeader ? 0 : 1;
  }

  /** How long the server has had no leader, according to its ping replies. */
  get leaderlessTicks(): number {
    return this.#leaderlessTicks;
  }

  /** Records the reply to a ping. */
  answered(knowsLeader: boolean): void {
    this.#isAsked = false;
    this.#leaderlessTicks = knowsLeader ? 0 : Math.max(1, this.#leaderlessTicks);
  }

  tick({ urgent, count, bytes }: InFlight): Diagnosis {
    const { pingTicks, idlePingTicks, silentTicksMax, bytesPerTickMin } = timings;
    this.silentTicks++;
    // Keep the leaderless count while idle: a server that fails every request quickly is idle most of the time.
    if (count === 0) return 'fine';
    if (this.#isAsked) {
      // On a slow connection, the ping is queued behind the requests, so allow time for sending them.
      return this.silentTicks > silentTicksMax + bytes / bytesPerTickMin ? 'dead' : 'fine';
    }
    // The count may date from an old request, so increase it only while fresh pings confirm that there is no leader.
    if (this.#leaderlessTicks > 0) this.#leaderlessTicks++;
    else if (++this.#ticksSinceAsked < (urgent > 0 ? pingTicks : idlePingTicks)) return 'fine';
    this.#ticksSinceAsked = 0;
    this.silentTicks = 0;
    this.#isAsked = true;
    return 'ask';
  }
}
