import type { Command } from 'commander';
import type { ServerStatus } from '../server/status.ts';
import { ageText } from './backup/verify.ts';
import type { ServerOptions } from './client/servers.ts';
import { coloured } from './colours.ts';
import { exitCodes } from './exit-codes.ts';
import { basicExitCodes, withExitCodes } from './help.ts';
import { formatIntegrity, hasDamage } from './integrity-status.ts';
import { formatLimits } from './limit-status.ts';
import { findMembers } from './members.ts';
import { addClusterOptions } from './options.ts';
import { clusterOptionsText } from './printed-commands.ts';
import {
  absenceExitCode,
  absenceOf,
  leaderOf,
  memberAddresses,
  type MonitorRow,
  type StatusRow,
} from './status-rows.ts';
import { tableOf } from './table.ts';
import { formatTlsChange } from './tls-status.ts';
import { programOf, releaseLine } from './upgrade-check.ts';
import { unlistedLeader, unlistedVoters } from './unlisted-voters.ts';

/** The indexes of the left-aligned text columns. All other columns are numeric. */
const textColumns = new Set([1, 8, 9]);

/** A clock that is off by more than this is reported, as by the alert in deploy/alerts.yaml. */
const CLOCK_SKEW_MS_MAX = 1_000;
/** The same for the lag of a continuous backup. */
const BACKUP_LAG_MS_MAX = 120_000;

export function registerStatus(program: Command): void {
  addClusterOptions(
    withExitCodes(program.command('status'), {
      ...basicExitCodes,
      1: 'there is no leader',
      2: 'invalid usage or configuration, or the servers refused the connection',
      3: 'a server is damaged',
      4: 'no server responds',
    }),
  )
    .summary('show cluster status')
    .description('show the status of every server and monitor')
    .option('--json', 'print {"servers": […]} as JSON, with "monitors" if there are any')
    .action(async (options: ServerOptions & { readonly json?: true }) => {
      const { rows, monitors } = await (await findMembers(options)).ask();
      if (options.json)
        console.log(JSON.stringify({ servers: rows, ...(monitors.length > 0 && { monitors }) }));
      else
        console.log(
          [
            formatStatus(rows),
            ...formatReasons('server', rows),
            ...formatField(rows, 'refusal', 'rejects writes'),
            ...formatIntegrity(rows),
            ...formatLimits(rows),
            ...formatClockSkew(rows),
            ...formatBackupLag(rows),
            ...releaseLine(rows),
            // Under the primary-backup engine, the monitors report what the cluster is waiting for.
            ...(monitors.length > 0
              ? []
              : [
                  ...formatField(rows, 'waiting', 'is waiting'),
                  ...formatLeaderless(rows),
                  ...unlistedVoters(rows, clusterOptionsText(options)),
                ]),
            ...formatTlsChange(rows, monitors),
            ...formatClusters(rows),
            ...formatDifferences(rows),
            ...formatMonitors(monitors),
          ].join('\n'),
        );
      if (!rows.some(({ up }) => up)) process.exitCode = absenceExitCode(rows);
      else if (leaderOf(rows) === undefined) process.exitCode = exitCodes.failed;
      else if (hasDamage(rows)) process.exitCode = exitCodes.damaged;
    });
}

/** Reports a missing leader, unless every running server already reports what it is waiting for. */
const formatLeaderless = (rows: readonly StatusRow[]): string[] =>
  leaderOf(rows) !== undefined ||
  unlistedLeader(rows) !== null ||
  !rows.some((row) => row.up && row.waiting === '')
    ? []
    : [
        'no leader: reads and writes are unavailable until a majority of the servers is running and has elected one; if a majority is lost for good, see kvraft recover --help',
      ];

const listens = ({ listeners }: ServerStatus): string =>
  listeners.map(({ name, port }) => `${name}:${port}`).join(' ');

function formatStatus(rows: readonly StatusRow[]): string {
  const copies = memberAddresses(rows).flatMap(({ id, copy }) => (copy === true ? [id] : []));
  const table = [
    ['server', 'role', 'term', 'leader', 'commit', 'applied', 'keys', 'pid', 'kvraft', 'listens'],
    ...rows.map((row) =>
      row.up
        ? [
            row.id,
            copies.includes(row.id) ? 'copy' : row.role,
            row.term,
            row.leaderId,
            row.commitIndex,
            row.lastApplied,
            row.keys,
            row.pid,
            programOf(row),
            listens(row),
          ]
        : [row.id, row.refused ? 'refused' : 'down', '', '', '', '', '', '', '', ''],
    ),
  ];
  return formatTable(table);
}

/** Returns a line for each unresponsive member whose reason is known. */
const formatReasons = (what: string, rows: readonly (StatusRow | MonitorRow)[]): string[] =>
  rows.flatMap((row) => (!row.up && row.reason !== undefined ? [absenceOf(what, row)] : []));

/** A line for each server whose field is not empty. */
const formatField = (rows: readonly StatusRow[], field: 'refusal' | 'waiting', verb: string): string[] =>
  rows.flatMap((row) => (row.up && row[field] !== '' ? [`server ${row.id} ${verb}: ${row[field]}`] : []));

/** Returns a warning for each server with a wrong clock. */
const formatClockSkew = (rows: readonly StatusRow[]): string[] =>
  rows.flatMap((row) => {
    const skewMs = (row.up ? row.clockSkewMs : null) ?? 0;
    if (Math.abs(skewMs) <= CLOCK_SKEW_MS_MAX) return [];
    const skew = `${(Math.abs(skewMs) / 1_000).toFixed(1)} s ${skewMs > 0 ? 'ahead of' : 'behind'}`;
    return [
      `warning: the clock of server ${row.id} is ${skew} the cluster's clock: synchronize it, for example with NTP`,
    ];
  });

function formatBackupLag(rows: readonly StatusRow[]): string[] {
  const leader = leaderOf(rows);
  const lagMs = (leader?.up ? leader.backupLagMs : null) ?? 0;
  if (lagMs <= BACKUP_LAG_MS_MAX) return [];
  return [
    `warning: the continuous backup is ${ageText(lagMs)} behind: check the log of kvraft backup --continuous, or run kvraft backup --discontinue if it has been retired`,
  ];
}

/** Returns a warning if the servers belong to different clusters. */
function formatClusters(rows: readonly StatusRow[]): string[] {
  const clusters = new Map<string, number[]>();
  for (const row of rows) {
    if (row.up && row.clusterId !== '')
      clusters.set(row.clusterId, [...(clusters.get(row.clusterId) ?? []), row.id]);
  }
  const parts = [...clusters].map(([clusterId, ids]) => `cluster ${clusterId}: ${ids.join(', ')}`);
  return parts.length > 1 ? [`warning: these servers belong to different clusters! ${parts.join('; ')}`] : [];
}

/** Lists the servers that are running with an outdated configuration. */
function formatDifferences(rows: readonly StatusRow[]): string[] {
  const serversByText = new Map<string, number[]>();
  for (const row of rows)
    for (const text of row.up ? (row.differences ?? []) : [])
      serversByText.set(text, [...(serversByText.get(text) ?? []), row.id]);
  return [...serversByText].map(
    ([text, ids]) => `${ids.length === 1 ? 'server' : 'servers'} ${ids.join(', ')}: ${text}`,
  );
}

/** Formats the monitor table and what the leading monitor is waiting for. Returns nothing if there are no monitors. */
function formatMonitors(rows: readonly MonitorRow[]): string[] {
  if (rows.length === 0) return [];
  const table = [
    ['monitor', 'role', 'term', 'view', 'primary', 'backup', 'in sync', 'pid'],
    ...rows.map((row) =>
      row.up
        ? [row.id, row.role, row.term, row.view, row.primary ?? '-', row.backup ?? '-', row.inSync, row.pid]
        : [row.id, row.refused ? 'refused' : 'down', '', '', '', '', '', ''],
    ),
  ];
  const waiting = rows.flatMap((row) => (row.up && row.waiting !== '' ? [row.waiting] : []));
  return [
    '',
    formatTable(table),
    ...formatReasons('monitor', rows),
    ...waiting.map((reason) => `the view service is waiting: ${reason}`),
  ];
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
  line.replace(/ (?:(leader)|down|refused)\b/, (role, leads) =>
    coloured(process.stdout, leads ? 'green' : 'red', role),
  );
