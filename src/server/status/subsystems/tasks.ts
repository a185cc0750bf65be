/** The failures that listeners and background tasks report to `common/failure-log.ts`. */
import { TASKS, type Task } from '../../../common/background-tasks.ts';
import type { Failure } from '../../../common/failure-log.ts';
import { isSameEndpoints } from '../../../replication/net/server-address.ts';
import { monitorNode } from '../../config/monitors.ts';
import { membersOf, type Facts } from '../facts.ts';
import { assignsVotes, isEarlierCopy, type ReplicationFields } from '../member-status.ts';
import { only, type Fields, type Problems } from '../subsystem.ts';
import type { AccessFields } from './access.ts';
import type { ConfigurationFields } from './configuration.ts';
import { hasLostData, type IntegrityFields } from './integrity.ts';
import type { ProcessFields } from './process.ts';

export interface TaskFields {
  /** The listeners and background tasks that keep failing. */
  readonly failures: readonly Failure[];
}

/** The cause of a failure can name files, users and the addresses of clients. */
export const withoutCauses = (failures: readonly Failure[]): Failure[] =>
  failures.map((failure) => ({ ...only(failure, 'task', 'peer', 'count'), cause: '' }));

export const fields: Fields<TaskFields> = {
  failures: { read: ({ logger }) => logger.current, othersSee: withoutCauses },
};

type Status = ReplicationFields &
  AccessFields &
  ConfigurationFields &
  TaskFields &
  IntegrityFields &
  ProcessFields;

const ORDER = Object.keys(TASKS);

/** The row for a task of a later version. */
const unknownTask = (task: string) => [null, `has a failing task, ${task}`, 'read its log'] as const;

/** A member that has just started may not have been dialed again yet. */
const RECONNECT_MS = 10_000;

/** Whether one of these servers does not belong to the cluster of the other. */
const areStrangers = (ends: readonly Status[], facts: Facts<Status>): boolean =>
  // The others know its address under another id.
  (ends.length < 2 ? facts.running : ends).some((server) => isEarlierCopy(server, facts.servers)) ||
  ends.some((server) => hasLostData(server, facts) || server.waiting.startsWith('to be stopped')) ||
  new Set(ends.flatMap(({ clusterId }) => clusterId || [])).size > 1;

/** Whether a server has returned empty, and has joined under another id. The leader removes the former one by itself. */
function isReplaced(peer: number | undefined, { leader }: Facts<Status>): boolean {
  if (peer === undefined || !assignsVotes(leader)) return false;
  const entries = leader?.places ?? [];
  const at = entries.find(({ id }) => id === peer)?.at;
  return (
    at == null || entries.some((each) => each.id > peer && each.at !== null && isSameEndpoints(each.at, at))
  );
}

/** Whether all running servers refuse their data, although the cluster can have a leader. */
const isOutage = ({ running }: Facts<Status>): boolean =>
  running.every(({ failures }) => failures.some(({ task }) => task === 'refusing' || task === 'role'));

/** Whether another problem names the cause, with a better next step. `own` is the member that has the failure. */
function isExplained({ task, peer }: Failure, own: TaskFields, facts: Facts<Status>): boolean {
  const ends = facts.running.filter((server) => server === own || server.id === peer);
  const other =
    facts.servers.find(({ id }) => id === peer) ?? facts.monitors.find(({ id }) => monitorNode(id) === peer);
  switch (task) {
    case 'snapshot-send':
      return (
        other?.up !== true ||
        ends.some(({ id, integrity }) => id === peer && integrity.lacksSpaceToCatchUp === true)
      );
    case 'snapshot-receive':
      return ends.some(({ integrity }) => integrity.lacksSpaceToCatchUp === true);
    case 'peer-handshake':
      return areStrangers(ends, facts) || isReplaced(peer, facts);
    case 'peer-connection': {
      if (other?.up !== true || other.uptimeMs < RECONNECT_MS || areStrangers(ends, facts)) return true;
      if (own.failures.some((each) => each.task === 'peer-handshake' && each.peer === peer)) return true;
      // The rules for availability report a server that is cut off from the leader.
      return (
        facts.leader !== undefined &&
        ends.length === 2 &&
        ends.some(({ id, leaderId }) => leaderId === null || leaderId === id)
      );
    }
    default:
      return false;
  }
}

export const problems = {
  'task-failing': {
    severity: 'warning',
    rank: 150,
    meaning:
      'A listener or [background task](#failing-tasks) of a server or monitor is failing. Critical if all refuse their data.',
    find: (facts) =>
      membersOf(facts)
        .flatMap(({ name, servers, row }) =>
          (row.up ? row.failures.filter((failure) => !isExplained(failure, row, facts)) : []).map(
            (failure) => ({ name, servers, failure }),
          ),
        )
        .toSorted((a, b) => ORDER.indexOf(a.failure.task) - ORDER.indexOf(b.failure.task))
        .map(({ name, servers, failure: { task, cause } }) => {
          const [, summary, nextStep] = ORDER.includes(task) ? TASKS[task as Task] : unknownTask(task);
          const severity = task === 'refusing' && isOutage(facts) ? 'critical' : 'warning';
          return { servers, severity, summary: `${name} ${summary}${cause && `: ${cause}`}`, nextStep };
        }),
  },
} satisfies Problems<Status>;
