/** The listeners and background tasks that report to `failure-log.ts`, and what `kvraft status` says when one fails. */
import type { Logger } from '../base/logger.ts';

/** When a series of failures counts. A success always ends the series. */
export interface Policy {
  readonly level: keyof Logger;
  readonly countMin: number;
  /** The time between the first failure and the last. */
  readonly spanMsMin: number;
  /** The series also ends after this time without a failure. It must exceed the task's retry interval. */
  readonly quietMs: number;
  /** Whether to log every failure. Otherwise, repetitions are logged at the debug level. */
  readonly logsAll?: true;
}

const MINUTE_MS = 60_000;

/** For a task that retries until it succeeds. */
const LASTING: Policy = { level: 'warn', countMin: 1, spanMsMin: 0, quietMs: Infinity };
const LASTING_ERROR: Policy = { ...LASTING, level: 'error' };
/** For a task that also fails briefly during ordinary events, such as a restart or a port scan. */
const REPEATING: Policy = { level: 'warn', countMin: 3, spanMsMin: 10_000, quietMs: 15_000 };
/** For a rare failure that nothing retries. */
const INCIDENT: Policy = {
  level: 'error',
  countMin: 1,
  spanMsMin: 0,
  quietMs: 10 * MINUTE_MS,
  logsAll: true,
};
const TRANSFER: Policy = { ...INCIDENT, level: 'warn', countMin: 3 };

const FIX_DIRECTORY =
  'check the free space and the permissions of its data directory, and its disk for I/O errors';
const FIX_THREADS = 'raise its limits on threads (`ulimit -u`, `TasksMax=`), memory and open files';
const FOLLOW_MESSAGE =
  'run the command that the message names, in the container or directory of that server (docs/redis-replicas.md#whose-data-counts)';
const STAYS = 'this message stays for ten minutes';

/** The summary completes a sentence that starts with the member's name. */
type TaskRow = readonly [policy: Policy, summary: string, nextStep: string];

/** Causes come before their effects. */
export const TASKS = {
  'open-files': [
    LASTING_ERROR,
    'is out of file descriptors',
    'raise its limit (`prlimit --nofile`, `LimitNOFILE=` of systemd, `--ulimit nofile=` of Docker), or for ENFILE that of the machine (`fs.file-max`)',
  ],
  accept: [
    REPEATING,
    'has a failing port',
    'check the memory and the open-file limits of its process and machine',
  ],
  'tls-files': [
    LASTING,
    'cannot reload its TLS files',
    'correct the files before you restart it; it reloads them automatically',
  ],
  'secret-file': [
    LASTING,
    'cannot reload its cluster secret',
    'correct the file before you restart it; it reloads it automatically',
  ],
  'peer-handshake': [
    REPEATING,
    'cannot connect to a peer',
    'compare the cluster secret, the TLS settings, the addresses and the kvraft version of both',
  ],
  // The link logs the reason.
  'peer-connection': [
    { ...REPEATING, level: 'debug' },
    'cannot reach a running peer',
    'check the host name, and the firewall rules and routes to that port',
  ],
  'tls-handshake': [
    REPEATING,
    'keeps refusing TLS connections',
    'correct the TLS settings of that client or server, or block it',
  ],
  'peer-frames': [
    { ...REPEATING, quietMs: MINUTE_MS },
    'keeps receiving invalid messages',
    'check the network and any proxy between the two, and the memory of both machines',
  ],
  'view-service': [
    { ...REPEATING, level: 'error' },
    'ignores the monitors',
    "restore the monitors' data, or see docs/primary-backup.md#the-primary-and-the-backup-are-lost",
  ],
  'snapshot-receive': [TRANSFER, 'keeps failing to store a snapshot', FIX_DIRECTORY],
  'snapshot-send': [
    TRANSFER,
    'keeps failing to send a snapshot',
    'check the disks of both servers, and the bandwidth and MTU of the network between them',
  ],
  'log-read': [REPEATING, 'cannot send its log to a follower or a backup', FIX_DIRECTORY],
  scrub: [LASTING, 'cannot check its files for damage', FIX_DIRECTORY],
  'verdict-file': [
    LASTING_ERROR,
    'cannot record that it distrusts its data',
    `do not restart it; ${FIX_DIRECTORY}`,
  ],
  'address-file': [LASTING, "cannot save the servers' addresses", FIX_DIRECTORY],
  'record-file': [
    LASTING,
    'cannot save the list of members and administrators',
    'check the free space and the permissions of the directories with its configuration and its data',
  ],
  refusing: [LASTING_ERROR, 'serves no data', FOLLOW_MESSAGE],
  conflict: [LASTING_ERROR, 'cannot determine whose data counts', FOLLOW_MESSAGE],
  replicaof: [
    LASTING,
    'cannot form or join its cluster',
    'do what the message says; it keeps trying meanwhile',
  ],
  role: [
    LASTING_ERROR,
    'serves no data until you choose its role',
    'choose one of the commands that the message names',
  ],
  'key-rotation': [
    LASTING,
    'has not yet shut out the servers that have only a removed password',
    'give every replica a current password in `masterauth` (docs/redis-replicas.md#change-a-password)',
  ],
  detach: [LASTING_ERROR, 'could not become a single server', 'remove the cause, and repeat `kvraft detach`'],
  'replica-wait': [
    LASTING,
    'serves no data until its replicas connect',
    'start its replicas, and run `kvraft status` beside any that does not join; if it has none, restart it with KVRAFT_REPLICAS=0',
  ],
  'replica-refused': [
    { ...LASTING, quietMs: 15_000 },
    'refuses a replica',
    'remove the cause; the replica tries again by itself',
  ],
  'former-cluster': [
    REPEATING,
    'is expected to be a member of another cluster',
    'run `kvraft settle` beside it; if that finds no conflict and its own keys do not count, start it on an empty volume, with `replicaof` and the address of a member',
  ],
  'replica-files': [
    LASTING_ERROR,
    'may have loaded older data than a replica has',
    'run `kvraft settle` beside that replica',
  ],
  'lost-writes': [
    LASTING_ERROR,
    'may have lost acknowledged writes',
    'check the data of the application (docs/redis-replicas.md#caches); this message stays until the server restarts',
  ],
  'redis-settings': [
    LASTING_ERROR,
    'cannot apply the users and settings of its configuration to the cluster',
    'remove the cause; it tries again by itself',
  ],
  'redis-dump': [
    LASTING_ERROR,
    "has not updated Redis's files",
    'no write is lost; remove the cause and send BGSAVE, or if you need no dumps, send CONFIG SET save "" appendonly no',
  ],
  'redis-guard': [
    LASTING,
    'cannot keep Redis from starting on outdated files',
    'remove the cause, or run `kvraft redis-server --write-back` before you start Redis; it tries again by itself',
  ],
  repair: [
    LASTING,
    'has no peer to repair its data from',
    'export the readable keys, and restore a backup into an empty data directory',
  ],
  'repair-record': [
    { ...INCIDENT, level: 'warn' },
    'could not clean up after a repair',
    `${FIX_DIRECTORY}; ${STAYS}`,
  ],
  'audit-log': [
    LASTING_ERROR,
    'has a failing audit log',
    'make auditLog.file writable, and free space on its disk; the server then writes the buffered entries',
  ],
  'audit-close': [INCIDENT, 'may have lost audit entries', `check the disk of auditLog.file; ${STAYS}`],
  'log-output': [
    { ...LASTING, level: 'debug' },
    'is dropping log lines',
    'check the program that reads its standard error, or free space on the disk of its log',
  ],
  'client-thread': [LASTING_ERROR, 'lacks a client thread', `${FIX_THREADS}, or lower clientThreads`],
  'thread-port': [LASTING, 'serves a port without a client thread', `${FIX_THREADS}, or lower clientThreads`],
  'thread-exit': [
    INCIDENT,
    'has lost a client thread',
    `check its memory limit, or report this bug with its log; ${STAYS}`,
  ],
  'password-thread': [{ ...LASTING_ERROR, quietMs: MINUTE_MS }, 'cannot check passwords', FIX_THREADS],
  'prefetch-thread': [
    { ...REPEATING, quietMs: MINUTE_MS },
    'cannot read from its disk in the background',
    FIX_THREADS,
  ],
  users: [
    LASTING_ERROR,
    'cannot set up its users',
    'correct the declared users or their passwords, and restart it',
  ],
  'admin-token': [
    INCIDENT,
    'has written no admin token',
    `restart it with a writable path for --admin-token; ${STAYS}`,
  ],
  pod: [
    { ...REPEATING, spanMsMin: 30_000, quietMs: MINUTE_MS },
    'cannot maintain its pod',
    "check the chart's values and Secrets, the pod's volume, and its access to the Kubernetes API",
  ],
  exception: [
    INCIDENT,
    'has had an internal error',
    `report this bug with the details from its log; ${STAYS}`,
  ],
} satisfies Record<string, TaskRow>;

export type Task = keyof typeof TASKS;
