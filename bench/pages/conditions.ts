/** The paragraphs of docs/performance.md that state the versions, settings and machines of all parts. */
import { versionIn } from './figures.ts';
import type { Parts, Run, Runs } from './record.ts';

const SUBJECTS = {
  single: 'one server',
  start: 'the first start',
  local: 'the local disk',
  cloud: 'the cloud disk',
  failover: 'failover',
  footprint: 'memory',
} satisfies Record<keyof Parts, string>;

/** One condition of a run, or `undefined` if it does not apply to that run. */
type Fact = (run: Run) => string | undefined;

const program =
  (label: string, name: string): Fact =>
  (run) =>
    versionIn(run, name) === '–' ? undefined : `${label} ${versionIn(run, name)}`;

const FACTS: readonly Fact[] = [
  ({ settings: { historyMib } }) =>
    `kvraft's default settings${historyMib === undefined ? '' : ` except for a history of ${historyMib} MiB`}`,
  program('Node.js', 'node'),
  program('Valkey', 'valkey'),
  program('etcd', 'etcd'),
  ({ machine }) => `${machine.cores} cores`,
  ({ machine }) => `${machine.memoryGib} GiB of memory`,
  ({ machine }) => machine.processor,
  ({ machine }) => `syncs of ${machine.syncP50Ms.toFixed(2)} ms`,
];

const list = new Intl.ListFormat('en-GB');

/** States once what all parts have in common, and then the rest for each group of parts that agree in it. */
export function conditionsOf(parts: Parts): string[] {
  const recorded = Object.entries(SUBJECTS).flatMap(([part, subject]) => {
    const runs = parts[part as keyof Parts];
    return runs ? [{ subject, runs }] : [];
  });
  if (recorded.length === 0) return [];
  const valuesOf = (fact: Fact): string[] => [
    ...new Set(recorded.flatMap(({ runs }) => fact(runs[0]) ?? [])),
  ];
  const shared = FACTS.filter((fact) => valuesOf(fact).length === 1);
  const differing = FACTS.filter((fact) => !shared.includes(fact));
  const origin = (runs: Runs): string => {
    const count = runs.length === 1 ? 'one run' : `${runs.length} runs`;
    const facts = differing.flatMap((fact) => fact(runs[0]) ?? []);
    const rest = facts.length === 0 ? '' : `, with ${list.format(facts)}`;
    return `from ${count} of kvraft ${versionIn(runs[0], 'kvraft')}${rest}`;
  };
  const lines = [...Map.groupBy(recorded, ({ runs }) => origin(runs))].map(
    ([text, group]) => `- for ${list.format(group.map(({ subject }) => subject))}, ${text}`,
  );
  return [
    `All servers and the client share one machine. The runs use ${list.format(shared.flatMap(valuesOf))}. The figures are:`,
    lines.join('\n'),
  ];
}
