/** The generated sections of docs/performance.md and the README. A part that the record lacks is left out. */
import { markdown } from '../report/table.ts';
import { cloudRates, cloudSection, ordinaryCpu } from './cloud-disk.ts';
import { conditionsOf } from './conditions.ts';
import { failoverSection } from './failover.ts';
import { comparisonLine, versionIn, type Comparison } from './figures.ts';
import { footprintSection } from './footprint.ts';
import { jobsPerSecondText, localSection, localSummary } from './local-disk.ts';
import type { Parts, Run, Runs } from './record.ts';
import { singleSection, singleSummary } from './single-server.ts';

const joined = (paragraphs: readonly string[]): string => paragraphs.join('\n\n').replaceAll(/\n +/g, ' ');

export const resultsSection = (parts: Parts): string =>
  joined([
    ...conditionsOf(parts),
    ...singleSection(parts),
    ...(parts.local ? localSection(parts.local) : []),
    ...(parts.cloud ? cloudSection(parts.cloud) : []),
    ...(parts.failover ? failoverSection(parts.failover) : []),
    ...(parts.footprint ? footprintSection(parts.footprint) : []),
  ]);

const group = (runs: Runs | undefined, title: string, comparisons: readonly Comparison[]): string[][] =>
  runs ? [[`**${title}**`, '', '', ''], ...comparisons.map((each) => comparisonLine(runs, each))] : [];

export function readmeSection({ single, local, cloud }: Parts): string {
  if (local === undefined) return '';
  const lines = [
    ...group(single, 'One server, per second', singleSummary),
    ...group(local, 'Three servers, per second', localSummary),
    ...group(cloud, 'Three on a cloud disk, per second', cloudRates),
    ...group(cloud, 'The same, at 1,000 requests/s', [ordinaryCpu]),
  ];
  const distinct = (of: (run: Run) => unknown): unknown[] => [
    ...new Set([single, local, cloud].flatMap((runs) => runs ?? []).map(of)),
  ];
  const ofAll = (of: (run: Run) => unknown): string => distinct(of).join(' or ');
  const cores = ofAll(({ machine }) => machine.cores);
  const isMixed = distinct(({ machine }) => machine.processor).length > 1;
  const machines = isMixed
    ? 'The groups are from different processors, so compare rates only within a group.'
    : '';
  const simulation = cloud ? 'The cloud disk is simulated: 2 ms are added to every sync.' : '';
  return joined([
    `The servers and the client share ${cores} cores, on Node.js ${ofAll((run) => versionIn(run, 'node'))}. The stores
      take turns under the same client. A ratio is the median over the turns, with their range, and "2 to 3" means that
      two runs disagreed. kvraft is slower where the ratio of a rate is below 1, or that of a time is above 1.
      ${simulation} ${machines}`,
    markdown([['Workload', 'kvraft', 'Other store', 'Ratio'], ...lines]),
    `A queue must both add and process each job, so plan with **about ${jobsPerSecondText(local)} BullMQ jobs per second**
      for one cluster on such a machine with a local disk.`,
  ]);
}
