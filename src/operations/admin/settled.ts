/** Decides when `kvraft status --wait` is over. */
import { KvraftError, messageOf } from '../../common/errors.ts';
import { voterCount } from '../../replication/replica/members/vote-policy.ts';
import { findProblems, type ProblemCode } from '../../server/problems/problems.ts';
import { factsOf } from '../../server/status/facts.ts';
import type { Observation } from '../../server/status/status.ts';
import { poll } from '../../base/retry.ts';
import { isOfClosedServer } from './refusals.ts';

const POLL_MS = 500;
/** A usual restart takes less time than this, and needs no explanation. */
const QUIET_MS = 5_000;

/** The problems that `--wait` waits for, because it is not safe to stop a server while they last. */
const UNSETTLED: ReadonlySet<string> = new Set<ProblemCode>([
  'connection-refused',
  'upgrade-blocked',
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
  const { engine, running, newest } = factsOf(observation);
  const { places = [], learners = [], voters = [], hasSentinels = false } = newest ?? {};
  // A `redis-server` enlists as a read replica until it has finished joining, so only its priority shows whether it will vote.
  const willVote = (server: number): boolean =>
    running.some(({ id, replicaPriority = 0 }) => id === server && replicaPriority > 0);
  const eligible = places.filter(
    ({ id, copy, voting }) =>
      learners.includes(id) && (copy !== true || (voting !== undefined && willVote(id))),
  );
  if (engine !== 'raft' || eligible.length === 0) return false;
  const replicasMin = Math.max(...places.map(({ voting }) => voting?.replicasMin ?? 0));
  return (
    eligible.some(({ voting }) => voting === undefined) ||
    voterCount(voters.length + eligible.length, replicasMin, hasSentinels) > voters.length
  );
}

/** One thing that the wait is for. Its `kind` stays the same while the numbers in its text change. */
interface Obstacle {
  readonly kind: string;
  readonly text: string;
}

const plainObstacle = (text: string): Obstacle => ({ kind: text, text });

function awaitedMember(observation: Observation): Obstacle | null {
  const primary = observation.servers.find(
    (row) => row.up && row.voters.length + row.learners.length <= (row.replicasExpected ?? 0),
  );
  if (primary !== undefined)
    return plainObstacle(
      `a replica of KVRAFT_REPLICAS has yet to join: start it, or lower that variable on server ${primary.id}`,
    );
  return hasLearner(observation) ? plainObstacle('a server has yet to get its vote') : null;
}

/** The most severe reason why a cluster is not settled, or null. */
function obstacleIn(observation: Observation): Obstacle | null {
  const problem = findProblems(observation).find(
    ({ code, severity }) => severity === 'critical' || UNSETTLED.has(code),
  );
  if (problem === undefined) return awaitedMember(observation);
  const { code, servers, summary, nextStep } = problem;
  return { kind: `${code} ${servers.join()}`, text: `${summary}; next: ${nextStep}` };
}

const isTemporary = (error: unknown): boolean =>
  error instanceof KvraftError && (error.retryable || isOfClosedServer(error));

/**
 * Returns an observation of a settled cluster, or null after the timeout. A lag takes seconds to become a problem, so each member
 * must also have applied what was committed when the cluster first looked settled. After `quietMs`, `onWaiting` gets each new reason
 * for the wait.
 */
export async function waitUntilSettled<Observed extends Observation>(
  observe: () => Promise<Observed>,
  timeoutMs: number,
  onWaiting: (reason: string) => void = () => undefined,
  quietMs = QUIET_MS,
): Promise<Observed | null> {
  const reportsFromMs = performance.now() + quietMs;
  let goal: number | null = null;
  let reported = '';
  const waitFor = ({ kind, text }: Obstacle): false => {
    if (kind === reported || performance.now() < reportsFromMs) return false;
    reported = kind;
    onWaiting(text);
    return false;
  };
  const startOver = (obstacle: Obstacle): false => {
    goal = null;
    return waitFor(obstacle);
  };
  const check = async (): Promise<Observed | false> => {
    let observation: Observed;
    try {
      observation = await observe();
    } catch (error) {
      if (!isTemporary(error)) throw error;
      return startOver(plainObstacle(messageOf(error)));
    }
    const obstacle = obstacleIn(observation);
    if (obstacle !== null) return startOver(obstacle);
    goal ??= factsOf(observation).newest?.commitIndex ?? 0;
    if (lowestApplied(observation) >= goal) return observation;
    return waitFor(plainObstacle(`a server has yet to apply the log up to index ${goal}`));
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
