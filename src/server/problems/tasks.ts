/** The rule for the failures that listeners and background tasks report to `common/failure-log.ts`. */
import type { Failure, Task } from '../../common/failure-log.ts';
import type { ServerStatus } from '../status/status.ts';
import { hasLostData } from './data.ts';
import { membersOf, type Facts, type Rule } from './facts.ts';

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
  'repair-record': ['could not clean up after a repair', `${FIX_DIRECTORY}; ${STAYS}`],
  'audit-log': [
    'has a failing audit log',
    'make audit.file writable, and free space on its disk; the server then writes the buffered entries',
  ],
  'audit-close': ['may have lost audit entries', `check the disk of audit.file; ${STAYS}`],
  'log-output': [
    'is dropping log lines',
    'check the program that reads its standard error, or free space on the disk of its log',
  ],
  'client-thread': ['lacks a client thread', `${FIX_THREADS}, or lower clientThreads`],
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

/** Whether another rule reports the cause, with a better next step. `own` is empty for a monitor. */
function isExplained({ task, peer }: Failure, own: readonly number[], facts: Facts): boolean {
  if (task === 'snapshot-send') return !facts.running.some(({ id }) => id === peer);
  if (task !== 'peer-handshake') return false;
  const ends = facts.running.filter(({ id }) => id === peer || own.includes(id));
  const isOutside = (server: ServerStatus): boolean =>
    hasLostData(server, facts) || server.waiting.startsWith('to be stopped');
  return ends.some(isOutside) || new Set(ends.flatMap(({ clusterId }) => clusterId || [])).size > 1;
}

export const taskFailing: Rule = (facts) =>
  membersOf(facts)
    .flatMap(({ name, servers, row }) =>
      ((row.up && row.failures) || []).map((failure) => ({ name, servers, failure })),
    )
    .filter(({ failure, servers }) => !isExplained(failure, servers, facts))
    .toSorted((a, b) => TASKS.indexOf(a.failure.task) - TASKS.indexOf(b.failure.task))
    .map(({ name, servers, failure: { task, cause } }) => {
      const [summary, nextStep] = adviceFor(task);
      return {
        severity: 'warning',
        servers,
        summary: `${name} ${summary}${cause && `: ${cause}`}`,
        nextStep,
      };
    });
