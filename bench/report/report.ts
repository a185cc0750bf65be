import type { Machine } from '../machine.ts';
import { machineText } from '../machine.ts';
import { goalResults, type RowResult } from './results.ts';
import { figuresTable, goalsTable, markdown, plainText, variantsTable, type Table } from './table.ts';

/** All results of a run. */
export interface Report {
  readonly machine: Machine;
  /** The version of each system, of the servers' `node` and of each variant, or null if it is not installed. */
  readonly versions: Readonly<Record<string, string | null>>;
  readonly settings: {
    readonly rounds: number;
    readonly seconds: number;
    readonly warmUp: number;
    readonly tailSeconds?: number;
    readonly historyMib?: number | undefined;
  };
  readonly results: readonly RowResult[];
}

function auditTexts({ results }: Report): string[] {
  const checked = results
    .flatMap(({ audits }) => Object.values(audits))
    .reduce((sum, audit) => sum + audit.checked, 0);
  const lost = results
    .flatMap(({ audits }) => Object.values(audits))
    .flatMap(({ violations }) => violations).length;
  if (lost > 0) return [`${lost} keys lack acknowledged writes.`];
  // Rows with their own servers check their writes themselves, and fail if one is missing.
  return checked === 0
    ? []
    : [
        `${checked.toLocaleString('en-US')} keys were read back afterwards; every acknowledged write was there.`,
      ];
}

/** Other names of a system, which have its version. */
const ALIAS = /^(kvraft|valkey|alone|floor)-/;

function versionsText({ versions, settings }: Report): string {
  const { rounds, seconds, warmUp, historyMib } = settings;
  const systems = Object.entries(versions)
    .filter(([name, version]) => version !== null && !ALIAS.test(name))
    .map(([name, version]) => `${name} ${version}`);
  const history = historyMib === undefined ? '' : `; history limited to ${historyMib} MiB`;
  return `${systems.join(', ')}; ${rounds} × ${seconds} s after ${warmUp} s of warm-up${history}`;
}

export const failuresOf = (results: readonly RowResult[]): string[] =>
  results.flatMap(({ failures = [] }) => failures);

/** The tables of goals and of variants, unless they are empty. */
export const summaryTables = ({ results }: Report): Table[] =>
  [goalsTable(results), variantsTable(results)].filter((table) => table.length > 1);

export function textReport(report: Report): string {
  const figures = report.results.map((result) => plainText(figuresTable(result)));
  return [
    ...figures,
    ...summaryTables(report).map(plainText),
    ...auditTexts(report),
    ...failuresOf(report.results),
  ].join('\n\n');
}

export function markdownReport(report: Report): string {
  const figures = report.results
    .filter(({ row }) => row.group !== 'curves')
    .map((result) => markdown(figuresTable(result)));
  const head = headTexts(report).map((text) => `- ${text}`);
  return `${[head.join('\n'), ...summaryTables(report).map(markdown), ...figures].join('\n\n')}\n`;
}

/** Formats all samples as JSON. */
export function jsonReport(report: Report): string {
  const rows = report.results.map((result) => {
    const { row, rounds, audits, failures } = result;
    const goals = goalResults(result).map(({ goal, spread, met }) => {
      const { text, sense, bound } = goal;
      return { text, sense, bound, ...spread, met };
    });
    return { id: row.id, title: row.title, goals, rounds, audits, failures };
  });
  const { machine, versions, settings } = report;
  return `${JSON.stringify({ machine, versions, settings, rows }, null, 1)}\n`;
}

export const headTexts = (report: Report): string[] => [
  machineText(report.machine),
  versionsText(report),
  ...auditTexts(report),
  ...failuresOf(report.results),
];
