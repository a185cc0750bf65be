/** The section of docs/performance.md about failover. */
import { value } from '../rows/sample.ts';
import { figureText, roundsOf } from './figures.ts';
import type { Runs } from './record.ts';

export function failoverSection(runs: Runs): string[] {
  const ms = (store: 'kvraft' | 'etcd'): string =>
    figureText(runs, 'kill', value('toNextMs', store), { hasRange: true });
  const kills = runs.flatMap((run) => roundsOf(run, 'kill')).length;
  return [
    '## Failover',
    `**A failover takes ${ms('kvraft')} ms**, and etcd's takes ${ms('etcd')} ms. This is the time from a SIGKILL of the
      leader, at 1,000 writes per second, to the first acknowledgement of a later write, as the median of ${kills} kills.
      kvraft's followers notice at once that the process is gone. If its whole machine falls silent, they first wait for
      an election timeout.`,
  ];
}
