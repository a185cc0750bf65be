import type { Prng } from '../base/prng.ts';

/** The client's fixed timings. Values are in milliseconds unless their name says ticks. */
export const timings = {
  /** The housekeeping interval. Timeouts are counted in ticks, so that a pause of this process counts as only one. */
  tickMs: 100,
  /** The time allowed for connecting and completing the handshake. */
  welcomeTicksMax: 20,
  /** The time allowed for the application's credentials function. */
  credentialsTicksMax: 100,
  /** The ping interval while requests are in flight, and the longer one while there are only watches. */
  pingTicks: 5,
  idlePingTicks: 50,
  /** A connection is considered dead if nothing arrives for this long after a ping. */
  silentTicksMax: 15,
  /** The minimum assumed bandwidth, which extends the ping timeout while many bytes are in flight. */
  bytesPerTickMin: 50 * 1024,
  /** After this long without a leader, the client switches to a server that has one. */
  leaderlessTicksMax: 5,
  /** How long a replaced connection can take to answer its requests. The new one then repeats them. */
  retiredTicksMax: 10,
  /**
   * How long an administrative command waits for its login on a server without a leader. Its requests work without a quorum,
   * and a busy server can take seconds to check a password.
   */
  adminLoginLeaderlessTicksMax: 50,
  /** The range of the exponential backoff between attempts. Jitter shortens each delay by up to half. */
  backoffMsMin: 50,
  backoffMsMax: 2_000,
  /** The delay before retrying a server that belongs to another cluster or speaks another protocol. */
  refusedMs: 10_000,
  /** A connection that lasted this long counts as successful and resets the backoff. */
  stableMsMin: 1_000,
  /** How long the acknowledgment of a medium or a large reply waits for the next write, which carries it at no cost. */
  acknowledgeMs: 250,
  acknowledgeLargeMs: 5,
  /** How long `close` waits for the server to acknowledge the end of the session. */
  closeMsMax: 1_000,
} as const;

/** The delay in milliseconds after consecutive failures, with jitter so that clients do not retry in lockstep. */
export function backoffMs(failures: number, prng: Prng): number {
  const { backoffMsMin, backoffMsMax } = timings;
  const longest = Math.min(backoffMsMax, backoffMsMin * 2 ** Math.min(failures - 1, 16));
  return Math.ceil(longest * (1 - prng.float() / 2));
}
