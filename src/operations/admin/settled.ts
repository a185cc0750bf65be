/** Decides when `kvraft status --wait` is over. */
import { KvraftError } from '../../common/errors.ts';
import { voterCount } from '../../replication/replica/members/vote-policy.ts';
import { findProblems, type ProblemCode } from '../../server/problems/problems.ts';
import { factsOf } from '../../server/status/facts.ts';
import type { Observation } from '../../server/status/status.ts';
import { poll } from '../../base/retry.ts';
import { isOfClosedServer } from './refusals.ts';

const POLL_MS = 500;

/** The problems that `--wait` waits for, because it is not safe to stop a server while they last. */
const UNSETTLED: ReadonlySet<string> = new Set<ProblemCode>([
  'connection-refused',
  'server-down',
  'monitor-down',
  'monitor-excluded',
  'single-copy',
  'server-closed',
  'server-waiting',
  'server-isolated',
  'server-unheard',
  'server-lagging',
  'voter-unlisted',
  'member-pending',
  'disk-stalled',
  'disk-unwritable',
]);

/** Whether a server has yet to become a voter. */
function hasLearner(observation: Observation): boolean {
  const { engine, newest: { places = [], learners = [], voters = [] } = {} } = factsOf(observation);
  const eligible = places.filter(({ id, copy }) => learners.includes(id) && copy !== true);
  if (engine !== 'raft' || eligible.length === 0) return false;
  const replicasMin = Math.max(...places.map(({ voting }) => voting?.replicasMin ?? 0));
  return (
    eligible.some(({ voting }) => voting === undefined) ||
    voterCount(voters.length + eligible.length, replicasMin) > voters.length
  );
}

const isSettled = (observation: Observation): boolean =>
  !hasLearner(observation) &&
  findProblems(observation).every(({ code, severity }) => severity !== 'critical' && !UNSETTLED.has(code));

const isTemporary = (error: unknown): boolean =>
  error instanceof KvraftError && (error.retryable || isOfClosedServer(error));

/**
 * Returns an observation of a settled cluster, or null after the timeout. A lag takes seconds to become a problem, so each member
 * must also have applied what was committed when the cluster first looked settled.
 */
export async function waitUntilSettled<Observed extends Observation>(
  observe: () => Promise<Observed>,
  timeoutMs: number,
): Promise<Observed | null> {
  let goal: number | null = null;
  const check = async (): Promise<Observed | false> => {
    const observation = await observe().catch((error: unknown) => {
      if (isTemporary(error)) return null;
      throw error;
    });
    if (observation === null || !isSettled(observation)) {
      goal = null;
      return false;
    }
    goal ??= factsOf(observation).newest?.commitIndex ?? 0;
    return lowestApplied(observation) >= goal && observation;
  };
  return (await poll(check, { delayMs: POLL_MS, timeoutMs })) ?? null;
}

/** Ignores servers that receive no log, such as the spares of the primary/backup engine. */
function lowestApplied(observation: Observation): number {
  const { engine, running, newest } = factsOf(observation);
  const { voters = [], learners = [] } = newest ?? {};
  const members = engine === 'raft' ? [...voters, ...learners] : voters;
  return Math.min(...running.flatMap(({ id, lastApplied }) => (members.includes(id) ? lastApplied : [])));
}
