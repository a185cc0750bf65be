/** The generated sections of docs/performance.md and the README. A part that the record lacks is left out. */
import { markdown } from '../report/table.ts';
import { cloudSection, cloudSummary, ordinaryCosts } from './cloud-disk.ts';
import { failoverSection } from './failover.ts';
import { comparisonLine, versionIn, type Comparison } from './figures.ts';
import { jobsPerSecondText, localRates, localSection } from './local-disk.ts';
import type { Run, Runs } from './record.ts';

const joined = (paragraphs: readonly string[]): string => paragraphs.join('\n\n').replaceAll(/\n +/g, ' ');

export const resultsSection = (runs: Runs): string =>
  joined([
    ...(runs.local ? localSection(runs.local) : []),
    ...cloudSection(runs),
    ...(runs.failover ? failoverSection(runs.failover) : []),
  ]);

const group = (run: Run, title: string, comparisons: readonly Comparison[]): string[][] => [
  [`**${title}**`, '', '', ''],
  ...comparisons.map((comparison) => comparisonLine(run, comparison)),
];

export function readmeSection({ local, cloud }: Runs): string {
  if (local === undefined) return '';
  const lines = [
    ...group(local, 'Local disk, per second', localRates(local)),
    ...(cloud ? group(cloud, 'Cloud disk, per second', cloudSummary) : []),
    ...(cloud ? group(cloud, 'Cloud disk, at 1,000 requests/s', ordinaryCosts.slice(-1)) : []),
  ];
  const simulation = cloud
    ? 'The cloud disk is simulated: 2 ms are added to every sync. kvraft is slower where the ratio of a rate is below 1, or that of a time is above 1.'
    : 'kvraft is slower where the ratio is below 1.';
  const ofBoth = (of: (run: Run) => unknown): string =>
    [...new Set([local, cloud ?? local].map(of))].join(' or ');
  const cores = ofBoth(({ machine }) => machine.cores);
  return joined([
    `Three servers and the client share ${cores} cores, on Node.js ${ofBoth((run) => versionIn(run, 'node'))}. The same
      client drives both stores. They take turns, and a ratio is the median over the turns, so it can differ from the
      quotient of the two medians. ${simulation}`,
    markdown([['Workload', 'kvraft', 'Other store', 'Ratio'], ...lines]),
    `A queue must both add and process each job, so plan with **about ${jobsPerSecondText(local)} BullMQ jobs per second**
      for one cluster on such a machine with a local disk.`,
  ]);
}
