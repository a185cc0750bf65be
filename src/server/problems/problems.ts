/** Finds the problems of a cluster in the status of its members. The rules do no I/O, so they need no quorum. */
import type { Problem, Severity } from '../../api/http/problems.ts';
import { factsOf } from '../status/facts.ts';
import { SUBSYSTEMS, type Observation, type ServerStatus } from '../status/status.ts';
import type { ProblemRow, Subsystem } from '../status/subsystem.ts';

type CodesOf<Module> = Module extends { readonly problems: infer Rows } ? keyof Rows : never;

export type ProblemCode = CodesOf<(typeof SUBSYSTEMS)[number]>;

/** The rows of all subsystems by problem code, in the order of their ranks. */
export const RULES = Object.fromEntries(
  SUBSYSTEMS.flatMap(({ problems = {} }: Subsystem<ServerStatus>) => Object.entries(problems)).toSorted(
    ([, a], [, b]) => a.rank - b.rank,
  ),
) as Readonly<Record<ProblemCode, ProblemRow<ServerStatus>>>;

const SEVERITIES: readonly Severity[] = ['critical', 'warning', 'notice'];

/** Returns the most severe problems first, and none for a healthy cluster. */
export function findProblems(observation: Observation): Problem[] {
  const facts = factsOf(observation);
  return Object.entries(RULES)
    .flatMap(([code, row]) =>
      row.find(facts).map(({ severity = row.severity, servers, summary, nextStep }) => {
        return { code, severity, servers, summary, nextStep };
      }),
    )
    .toSorted((a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity));
}
