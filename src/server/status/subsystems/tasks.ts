/** The failures that listeners and background tasks report to `common/failure-log.ts`. */
import type { Failure, Task } from '../../../common/failure-log.ts';
import { monitorNode } from '../../config/monitors.ts';
import { membersOf, type Facts } from '../facts.ts';
import type { ReplicationFields } from '../member-status.ts';
import { only, type Fields, type Problems } from '../subsystem.ts';
import { hasLostData, type IntegrityFields } from './integrity.ts';
import type { ProcessFields } from './process.ts';

export interface TaskFields {
  /** The listeners and background tasks that keep failing. Absent before version 0.5.0. */
  readonly failures?: readonly Failure[];
}

/** The cause of a failure can name files, users and the addresses of clients. */
export const withoutCauses = (failures: readonly Failure[]): Failure[] =>
  failures.map((failure) => ({ ...only(failure, 'task', 'peer', 'count'), cause: '' }));

export const fields: Fields<TaskFields> = {
  failures: { read: ({ logger }) => logger.current, othersSee: withoutCauses },
};

type Status = ReplicationFields & TaskFields & IntegrityFields & ProcessFields;

/** The summary completes a sentence that starts with the member's name. */
type Advice = readonly [summary: string, nextStep: string];

const FIX_DIRECTORY =
  'check the free space and the permissions of its data directory, and its disk for I/O errors';
const FIX_THREADS = 'raise its limits on threads (`ulimit -u`, `TasksMax=`), memory and open files';
const STAYS = 'this message stays for ten minutes';

/** Causes come before their effects. */
const ADVICE: Readonly<Record<Task, Advice>> = {
  'open-files': [
    'is out of file descriptors',
    'raise its limit (`prlimit --nofile`, `LimitNOFILE=` of systemd, `--ulimit nofile=` of Docker), or for ENFILE that of the machine (`fs.file-max`)',
  ],
  accept: ['has a failing port', 'check the memory and the open-file limits of its process and machine'],
  'tls-files': [
    'cannot reload its TLS files',
    'correct the files before you restart it; it reloads them automatically',
  ],
  'secret-file': [
    'cannot reload its cluster secret',
    'correct the file before you restart it; it reloads it automatically',
  ],
  'peer-handshake': [
    'cannot connect to a peer',
    'compare the cluster secret, the TLS settings, the addresses and the kvraft version of both',
  ],
  'peer-connection': [
    'cannot reach a running peer',
    'check the host name, and the firewall rules and routes to that port',
  ],
  'tls-handshake': [
    'keeps refusing TLS connections',
    'correct the TLS settings of that client or server, or block it',
  ],
  'peer-frames': [
    'keeps receiving invalid messages',
    'check the network and any proxy between the two, and the memory of both machines',
  ],
  'view-service': ['ignores the monitors', "restore the monitors' data, or see docs/recovery.md"],
  'snapshot-receive': ['keeps failing to store a snapshot', FIX_DIRECTORY],
  'snapshot-send': [
    'keeps failing to send a snapshot',
    'check the disks of both servers, and the bandwidth and MTU of the network between them',
  ],
  'log-read': ['cannot send its log to a follower or a backup', FIX_DIRECTORY],
  scrub: ['cannot check its files for damage', FIX_DIRECTORY],
  'verdict-file': ['cannot record that it distrusts its data', `do not restart it; ${FIX_DIRECTORY}`],
  'address-file': ["cannot save the servers' addresses", FIX_DIRECTORY],
  'record-file': [
    'cannot save the list of members and administrators',
    'check the free space and the permissions of the directories with its configuration and its data',
  ],
  repair: [
    'has no peer to repair its data from',
    'export the readable keys, and restore a backup into an empty data directory',
  ],
  'repair-record': ['could not clean up after a repair', `${FIX_DIRECTORY}; ${STAYS}`],
  'audit-log': [
    'has a failing audit log',
    'make auditLog.file writable, and free space on its disk; the server then writes the buffered entries',
  ],
  'audit-close': ['may have lost audit entries', `check the disk of auditLog.file; ${STAYS}`],
  'log-output': [
    'is dropping log lines',
    'check the program that reads its standard error, or free space on the disk of its log',
  ],
  'client-thread': ['lacks a client thread', `${FIX_THREADS}, or lower clientThreads`],
  'thread-port': ['serves a port without a client thread', `${FIX_THREADS}, or lower clientThreads`],
  'thread-exit': [
    'has lost a client thread',
    `check its memory limit, or report this bug with its log; ${STAYS}`,
  ],
  'password-thread': ['cannot check passwords', FIX_THREADS],
  'prefetch-thread': ['cannot read from its disk in the background', FIX_THREADS],
  users: ['cannot set up its users', 'correct the declared users or their passwords, and restart it'],
  'admin-token': [
    'has written no admin token',
    `restart it with a writable path for --admin-token; ${STAYS}`,
  ],
  pod: [
    'cannot maintain its pod',
    "check the chart's values and Secrets, the pod's volume, and its access to the Kubernetes API",
  ],
  exception: ['has had an internal error', `report this bug with the details from its log; ${STAYS}`],
};

const TASKS = Object.keys(ADVICE);

const adviceFor = (task: string): Advice =>
  TASKS.includes(task) ? ADVICE[task as Task] : [`has a failing task, ${task}`, 'read its log'];

/** A member that has just started may not have been dialed again yet. */
const RECONNECT_MS = 10_000;

/** Whether one of these servers does not belong to the cluster of the other. */
const areStrangers = (ends: readonly Status[], facts: Facts<Status>): boolean =>
  ends.some((server) => hasLostData(server, facts) || server.waiting.startsWith('to be stopped')) ||
  new Set(ends.flatMap(({ clusterId }) => clusterId || [])).size > 1;

/** Whether another problem names the cause, with a better next step. `own` is the member that has the failure. */
function isExplained({ task, peer }: Failure, own: TaskFields, facts: Facts<Status>): boolean {
  const ends = facts.running.filter((server) => server === own || server.id === peer);
  const other =
    facts.servers.find(({ id }) => id === peer) ?? facts.monitors.find(({ id }) => monitorNode(id) === peer);
  switch (task) {
    case 'snapshot-send':
      return (
        other?.up !== true ||
        ends.some(({ id, integrity }) => id === peer && integrity?.lacksSpaceToCatchUp === true)
      );
    case 'snapshot-receive':
      return ends.some(({ integrity }) => integrity?.lacksSpaceToCatchUp === true);
    case 'peer-handshake':
      return areStrangers(ends, facts);
    case 'peer-connection': {
      if (other?.up !== true || other.uptimeMs < RECONNECT_MS || areStrangers(ends, facts)) return true;
      if (own.failures?.some((each) => each.task === 'peer-handshake' && each.peer === peer) === true)
        return true;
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
    meaning: 'A listener or [background task](#failing-tasks) of a server or monitor is failing.',
    find: (facts) =>
      membersOf(facts)
        .flatMap(({ name, servers, row }) =>
          (row.up ? (row.failures ?? []).filter((failure) => !isExplained(failure, row, facts)) : []).map(
            (failure) => ({ name, servers, failure }),
          ),
        )
        .toSorted((a, b) => TASKS.indexOf(a.failure.task) - TASKS.indexOf(b.failure.task))
        .map(({ name, servers, failure: { task, cause } }) => {
          const [summary, nextStep] = adviceFor(task);
          return {
            servers,
            summary: `${name} ${summary}${cause && `: ${cause}`}`,
            nextStep,
          };
        }),
  },
} satisfies Problems<Status>;
