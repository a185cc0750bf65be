import { dirname, resolve } from 'node:path';
import type { Command } from 'commander';
import type { Problem, Severity } from '../../api/http/problems.ts';
import type { ConnectionUsage } from '../../server/listeners/tls-usage.ts';
import { findProblems, type ProblemCode } from '../../server/problems/problems.ts';
import type { Members } from '../../server/status/description.ts';
import { factsOf } from '../../server/status/facts.ts';
import {
  assignsVotes,
  isOutdatedMember,
  unreachableLeader,
  type KnownAddress,
} from '../../server/status/member-status.ts';
import { describeCurrentTolerance } from '../../server/status/resilience.ts';
import type { Observation, ServerStatus } from '../../server/status/status.ts';
import { SEEKING } from '../../server/status/subsystems/replication.ts';
import type { ServerOptions } from '../connection/servers.ts';
import { noteBackupLocation } from '../backup/own-backup.ts';
import { findConfig, findContext } from '../connection/contexts.ts';
import { coloured } from '../terminal/colours.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { withExitCodes } from '../program/help.ts';
import { addClusterOptions, durationOption } from '../program/options.ts';
import {
  absenceExitCode,
  leaderOf,
  memberAddresses,
  replicatedServers,
  type MonitorRow,
  type StatusRow,
} from '../../operations/admin/status-rows.ts';
import { tableOf } from '../terminal/table.ts';
import { waitUntilSettled } from '../../operations/admin/settled.ts';
import { shellWord } from '../../base/shell-word.ts';
import { adminClientOf } from '../connection/admin.ts';

/** The indexes of the left-aligned text columns. All other columns are numeric. */
const textColumns = new Set([1, 8, 9, 10]);

export function registerStatus(program: Command): void {
  addClusterOptions(
    withExitCodes(program.command('status'), {
      0: 'no problem is critical',
      1: 'there is no leader, the cluster refuses requests, or --wait timed out',
      2: 'invalid usage or configuration, or the servers refused the connection',
      3: "a server is damaged, or lacks the cluster's data",
      4: 'no server responds',
    }),
  )
    .summary('show cluster status')
    .description('show the status of every server and monitor, and each problem with its next step')
    .option(
      '--json',
      'print {"cluster": {…}, "servers": […], "problems": […]} as JSON, with "monitors" if there are any',
    )
    .addOption(
      durationOption(
        '--wait [duration]',
        'wait until all members are up and in sync, and fail after this time',
      ).preset('1m'),
    )
    .action(async (options: ServerOptions & { readonly json?: true; readonly wait?: number }) => {
      const settled =
        options.wait === undefined
          ? null
          : await waitUntilSettled(() => observe(options), options.wait, reportWait);
      const observation = settled ?? (await observe(options));
      const { members } = observation;
      const cluster = { name: nameOf(options), id: factsOf(observation).newest?.clusterId || null };
      const { servers: rows, monitors } = observation;
      const problems = findProblems(observation);
      const backupLocation = noteBackupLocation(factsOf(observation).newest ?? {}, options);
      if (options.json)
        console.log(
          JSON.stringify({ cluster, servers: rows, ...(monitors.length > 0 && { monitors }), problems }),
        );
      else
        console.log(
          [
            formatStatus(rows, [...replicatedServers(rows), ...members.servers]),
            ...formatCluster(cluster),
            ...formatTolerance(observation),
            ...formatRelease(rows),
            ...formatBackup(observation),
            ...(backupLocation === null ? [] : [`the backup is in ${backupLocation}`]),
            ...formatTlsClients(rows),
            ...formatMonitors(monitors, members.monitors),
            '',
            ...(problems.length === 0 ? ['no problems found'] : problems.map(formatProblem)),
          ].join('\n'),
        );
      const exitCode = exitCodeFor(observation, problems);
      const hasTimedOut = options.wait !== undefined && settled === null;
      if (hasTimedOut && !options.json)
        console.log('\n--wait timed out before all members were up and in sync');
      process.exitCode = hasTimedOut && exitCode === exitCodes.done ? exitCodes.failed : exitCode;
    });
}

const reportWait = (reason: string): void => console.error(`still waiting: ${reason}`);

async function observe(options: ServerOptions): Promise<Observation & { readonly members: Members }> {
  const admin = await adminClientOf(options);
  const { rows, monitors } = await admin.status();
  return {
    members: admin.members,
    configFile: findConfig(options, process.env) ?? undefined,
    engine: monitors.length > 0 ? 'primary-backup' : 'raft',
    servers: rows,
    monitors,
    nowMs: Date.now(),
    optionsText: clusterOptionsText(options),
  };
}

/** The context, or else the directory of the configuration. Null if the user has named the servers. */
function nameOf(options: ServerOptions): string | null {
  const file = findConfig(options, process.env);
  return file === null ? (findContext(options, process.env)?.name ?? null) : dirname(resolve(file));
}

function formatCluster({ name, id }: { readonly name: string | null; readonly id: string | null }): string[] {
  if (name === null) return id === null ? [] : [`the cluster's ID is ${id}`];
  return [`the cluster is ${name}${id === null ? '' : `, with the ID ${id}`}`];
}

/** Where members run. The first entry for an ID counts. */
type Hosts = readonly { readonly id: number; readonly hostname: string }[];

const hostOf = ({ id }: { readonly id: number }, hosts: Hosts): string =>
  hosts.find((each) => each.id === id)?.hostname ?? '';

/** The options, each with a leading space, that another command needs to reach the same cluster as this one. */
const clusterOptionsText = ({ servers, config, context, ca, cert, key }: ServerOptions): string =>
  Object.entries({ servers, config, context, ca, cert, key })
    .map(([name, value]) => (value === undefined ? '' : ` --${name} ${shellWord(value)}`))
    .join('');

const DATA_PROBLEMS: ReadonlySet<string> = new Set<ProblemCode>([
  'data-damaged',
  'states-differ',
  'server-without-data',
  'different-clusters',
]);

function exitCodeFor(observation: Observation, problems: readonly Problem[]): number {
  const rows = observation.servers;
  if (!rows.some(({ up }) => up)) return absenceExitCode(rows);
  if (leaderOf(rows) === undefined && unreachableLeader(rows) === null) return exitCodes.failed;
  if (problems.some(({ code }) => DATA_PROBLEMS.has(code))) return exitCodes.damaged;
  return problems.some(({ severity }) => severity === 'critical') ? exitCodes.failed : exitCodes.done;
}

const COLOURS = { critical: 'red', warning: 'yellow', notice: 'cyan' } as const satisfies Record<
  Severity,
  string
>;

const formatProblem = ({ code, severity, summary, nextStep }: Problem): string =>
  `${coloured(process.stdout, COLOURS[severity], severity)} [${code}]\n  ${summary}\n  next: ${nextStep}`;

const listens = ({ listeners }: ServerStatus): string =>
  listeners.map(({ name, port }) => `${name}:${port}`).join(' ');

/** Several servers of `replicaof` can share a host, and their ids are in no file of the operator's. */
function announcedPorts(id: number, places: readonly KnownAddress[]): string {
  const { at, voting } = places.find((place) => place.id === id) ?? {};
  return voting === undefined ? '' : (at?.clients.join(' ') ?? '');
}

function roleOf({ id, role, voters, waiting }: ServerStatus, places: readonly KnownAddress[]): string {
  if (waiting === SEEKING) return 'waiting';
  const { copy, voting } = places.find((place) => place.id === id) ?? {};
  if (voting !== undefined) return voters.includes(id) ? role : 'spare';
  return copy === true ? 'copy' : role;
}

function absenceWord(row: StatusRow | MonitorRow): string {
  if (isOutdatedMember(row)) return 'outdated';
  return row.refused ? 'refused' : 'down';
}

/** Where the leader chooses the voters, the number of servers does not show this. */
function formatTolerance(observation: Observation): string[] {
  const { newest, servers, engine } = factsOf(observation);
  return assignsVotes(newest) ? [describeCurrentTolerance(servers, engine)] : [];
}

function formatStatus(rows: readonly StatusRow[], hosts: Hosts): string {
  const places = memberAddresses(rows);
  const table = [
    ['server', 'role', 'term', 'leader', 'commit', 'applied', 'keys', 'pid', 'kvraft', 'host', 'listens'],
    ...rows.map((row) =>
      row.up
        ? [
            row.id,
            roleOf(row, places),
            row.term,
            row.leaderId ?? 'none',
            row.commitIndex,
            row.lastApplied,
            row.keys,
            row.pid,
            row.program,
            hostOf(row, hosts),
            listens(row),
          ]
        : [
            row.id,
            absenceWord(row),
            '',
            '',
            '',
            '',
            '',
            '',
            '',
            hostOf(row, hosts),
            announcedPorts(row.id, places),
          ],
    ),
  ];
  return formatTable(table);
}

function formatRelease(rows: readonly StatusRow[]): string[] {
  const leader = leaderOf(rows);
  return leader?.up === true ? [`the cluster version is ${leader.release}`] : [];
}

function formatBackup(observation: Observation): string[] {
  const { backupReport: { period, verification } = {}, backupRestorableAt: untilMs } =
    factsOf(observation).newest ?? {};
  const time = (atMs: number): string => `${new Date(atMs).toISOString().slice(0, 19)}Z`;
  const passedAtMs = verification?.passedAtMs ?? null;
  const verified = `a restore ${passedAtMs === null ? 'has not been verified' : `was last verified at ${time(passedAtMs)}`}`;
  if (period === undefined || untilMs == null) return verification === undefined ? [] : [verified];
  return [`the backup can restore ${time(period.fromMs)} to ${time(untilMs)}; ${verified}`];
}

/** Shows how clients connect to the servers that accept both TLS and plaintext. */
const formatTlsClients = (rows: readonly StatusRow[]): string[] =>
  rows.flatMap((row) => {
    const clients = row.up ? row.tls?.clients : undefined;
    if (clients === undefined) return [];
    return `clients of server ${row.id}: plaintext ${usageText(clients.plaintext)}; TLS ${usageText(clients.tls)}`;
  });

function usageText({ open, last }: ConnectionUsage): string {
  if (last === null) return 'none since the start';
  const from = last.address === '' ? '' : ` from ${last.address}`;
  return `${open} open, last connected ${Math.floor(last.agoMs / 1_000)} s ago${from}`;
}

function formatMonitors(rows: readonly MonitorRow[], hosts: Hosts): string[] {
  if (rows.length === 0) return [];
  const table = [
    ['monitor', 'role', 'term', 'view', 'primary', 'backup', 'in sync', 'pid', 'host'],
    ...rows.map((row) =>
      row.up
        ? [
            row.id,
            row.role,
            row.term,
            row.view,
            row.primary ?? '-',
            row.backup ?? '-',
            row.inSync,
            row.pid,
            hostOf(row, hosts),
          ]
        : [row.id, absenceWord(row), '', '', '', '', '', '', hostOf(row, hosts)],
    ),
  ];
  return ['', formatTable(table)];
}

function formatTable(rows: readonly (readonly unknown[])[]): string {
  const table = tableOf(
    rows.map((row) => row.map(String)),
    (column) => !textColumns.has(column),
  );
  const [head, ...lines] = table.trimEnd().split('\n');
  return [head, ...lines.map(withRole)].join('\n');
}

/** Colours the role in a table row, so that the leader and any server that is down stand out. */
const withRole = (line: string): string =>
  line.replace(/ (?:(leader)|down|refused|outdated)\b/, (role, leads) =>
    coloured(process.stdout, leads ? 'green' : 'red', role),
  );
