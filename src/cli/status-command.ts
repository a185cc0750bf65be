import type { Command } from 'commander';
import type { ServerStatus } from '../server/status.ts';
import type { ServerOptions } from './client/servers.ts';
import { coloured } from './colours.ts';
import { exitCodes } from './exit-codes.ts';
import { findMembers } from './members.ts';
import { addClusterOptions } from './options.ts';
import { leaderOf, placesOf, type MonitorRow, type StatusRow } from './status-rows.ts';
import { tableOf } from './table.ts';
import { programOf, releaseLine } from './upgrade-check.ts';
import { unnamedLeader, unnamedVoters } from './unnamed-voters.ts';

/** Columns of text in the table; all others are numbers. */
const textColumns = new Set([1, 8, 9]);

export function registerStatus(program: Command): void {
  addClusterOptions(program.command('status'))
    .description(
      'show how every server and monitor of the cluster is doing; exit code 1 when no server leads, 4 when none answers',
    )
    .option('--json', 'print {"servers": […]} for programs, with "monitors" where there are any')
    .action(async (options: ServerOptions & { readonly json?: true }) => {
      const { rows, monitors } = await (await findMembers(options)).ask();
      if (options.json)
        console.log(JSON.stringify({ servers: rows, ...(monitors.length > 0 && { monitors }) }));
      else
        console.log(
          [
            formatStatus(rows),
            ...formatReasons('server', rows),
            ...formatField(rows, 'refusal', 'takes no changes'),
            ...releaseLine(rows),
            // Under the engine primary-backup the monitors say what is waited for.
            ...(monitors.length > 0
              ? []
              : [
                  ...formatField(rows, 'waiting', 'waits'),
                  ...formatLeaderless(rows),
                  ...unnamedVoters(rows),
                ]),
            ...formatClusters(rows),
            ...formatDifferences(rows),
            ...formatMonitors(monitors),
          ].join('\n'),
        );
      if (!rows.some(({ up }) => up)) process.exitCode = exitCodes.unreachable;
      else if (leaderOf(rows) === undefined) process.exitCode = exitCodes.failed;
    });
}

/** Servers that wait for something say so by themselves. */
const formatLeaderless = (rows: readonly StatusRow[]): string[] =>
  leaderOf(rows) !== undefined ||
  unnamedLeader(rows) !== null ||
  !rows.some((row) => row.up && row.waiting === '')
    ? []
    : ['no server leads: nothing is read or written until a majority of them runs and has elected one'];

const listens = ({ listeners }: ServerStatus): string =>
  listeners.map(({ name, port }) => `${name}:${port}`).join(' ');

function formatStatus(rows: readonly StatusRow[]): string {
  const copies = placesOf(rows).flatMap(({ id, copy }) => (copy === true ? [id] : []));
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
        : [row.id, 'down', '', '', '', '', '', '', '', ''],
    ),
  ];
  return formatTable(table);
}

/** Why those do not answer that are there. */
const formatReasons = (what: string, rows: readonly (StatusRow | MonitorRow)[]): string[] =>
  rows.flatMap((row) =>
    !row.up && row.reason !== undefined ? [`${what} ${row.id} does not answer: ${row.reason}`] : [],
  );

/** A line for each server whose field is not empty. */
const formatField = (rows: readonly StatusRow[], field: 'refusal' | 'waiting', verb: string): string[] =>
  rows.flatMap((row) => (row.up && row[field] !== '' ? [`server ${row.id} ${verb}: ${row[field]}`] : []));

/** A warning when the servers do not all belong together. */
function formatClusters(rows: readonly StatusRow[]): string[] {
  const clusters = new Map<string, number[]>();
  for (const row of rows) {
    if (row.up && row.clusterId !== '')
      clusters.set(row.clusterId, [...(clusters.get(row.clusterId) ?? []), row.id]);
  }
  const parts = [...clusters].map(([clusterId, ids]) => `cluster ${clusterId}: ${ids.join(', ')}`);
  return parts.length > 1 ? [`these are servers of two clusters! ${parts.join('; ')}`] : [];
}

/** Servers that have read an old configuration. */
function formatDifferences(rows: readonly StatusRow[]): string[] {
  const told = new Map<string, number[]>();
  for (const row of rows)
    for (const text of row.up ? (row.differences ?? []) : [])
      told.set(text, [...(told.get(text) ?? []), row.id]);
  return [...told].map(
    ([text, ids]) => `${ids.length === 1 ? 'server' : 'servers'} ${ids.join(', ')}: ${text}`,
  );
}

/** The monitors, and what the leading one waits for; nothing where there are none. */
function formatMonitors(rows: readonly MonitorRow[]): string[] {
  if (rows.length === 0) return [];
  const table = [
    ['monitor', 'role', 'term', 'view', 'primary', 'backup', 'in sync', 'pid'],
    ...rows.map((row) =>
      row.up
        ? [row.id, row.role, row.term, row.view, row.primary ?? '-', row.backup ?? '-', row.inSync, row.pid]
        : [row.id, 'down', '', '', '', '', '', ''],
    ),
  ];
  const waiting = rows.flatMap((row) => (row.up && row.waiting !== '' ? [row.waiting] : []));
  return [
    '',
    formatTable(table),
    ...formatReasons('monitor', rows),
    ...waiting.map((reason) => `the view service waits: ${reason}`),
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

/** The colours of a line's role: one that leads, or that is down, is to be seen at a glance. */
const withRole = (line: string): string =>
  line.replace(/ (?:(leader)|down)\b/, (role, leads) =>
    coloured(process.stdout, leads ? 'green' : 'red', role),
  );
