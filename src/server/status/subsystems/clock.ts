/** The difference between a server's clock and the cluster's. */
import { CLOCK_SKEW_MS_MAX } from '../clock-check.ts';
import { perServer } from '../facts.ts';
import { all, type Fields, type Metrics, type Problems } from '../subsystem.ts';

export interface ClockFields {
  /**
   * How far this server's wall clock is ahead of the cluster's clock; negative if it is behind. Null while that is unknown, as without
   * a leader.
   */
  readonly clockSkewMs: number | null;
}

export const fields: Fields<ClockFields> = {
  clockSkewMs: { read: ({ clockCheck }) => clockCheck.skewMs, othersSee: all },
};

export const metrics: Metrics = (to, { clockCheck }) => {
  const help = "How far the clock of this server is from the cluster's clock, or 0 if that is unknown.";
  to.seconds('kvraft_clock_skew_seconds', help, Math.abs(clockCheck.skewMs ?? 0));
};

export const problems = {
  'clock-skew': {
    severity: 'warning',
    rank: 470,
    meaning: "The clock of a server differs from the cluster's by more than a second.",
    find: perServer(({ clockSkewMs }) => {
      const skewMs = clockSkewMs ?? 0;
      if (Math.abs(skewMs) <= CLOCK_SKEW_MS_MAX) return null;
      const skew = `${(Math.abs(skewMs) / 1_000).toFixed(1)} s ${skewMs > 0 ? 'ahead of' : 'behind'}`;
      return {
        summary: `has a clock that is ${skew} the cluster's clock`,
        nextStep: 'synchronize it, for example with NTP',
      };
    }),
  },
} satisfies Problems<ClockFields>;
