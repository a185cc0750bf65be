/** The record holds the runs whose figures the documentation shows. Each of its parts has the runs of some rows. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Report } from '../report/report.ts';
import type { Round } from '../rows/sample.ts';
import { singleRows } from '../rows/single-rows.ts';
import { THIS_CHECKOUT } from '../systems/kvraft.ts';

const DIGITS = 4;

/** The rows of each part. bench/README.md has the commands that measure them. */
export const partRows = {
  single: singleRows.map(({ id }) => id),
  start: ['million-start-dump', 'million-start-aof'],
  local: ['redis-set', 'redis-get', 'bullmq', 'etcd-api-write-50', 'etcd-api-read-50'],
  cloud: ['cloud-set', 'cloud-ordinary'],
  failover: ['kill'],
  footprint: ['rest', 'memory'],
};

export type Part = keyof typeof partRows;

export const parts = Object.keys(partRows) as Part[];

/** What the pages need of a JSON report. It leaves out error messages, which can contain paths. */
export interface Run extends Omit<Report, 'results'> {
  readonly rows: readonly { readonly id: string; readonly rounds: readonly Round[] }[];
}

/** The runs of one part, which have the same versions and options. */
export type Runs = readonly [Run, ...Run[]];

/** A part that has not been measured is absent. */
export type Parts = { readonly [part in Part]?: Runs };

export const fileOf = (part: Part): string =>
  join(THIS_CHECKOUT, 'bench', 'pages', 'records', `${part}.json`);

const rounded = (key: string, value: unknown): unknown => {
  if (key === 'intervals') return undefined;
  return typeof value === 'number' ? Number(value.toPrecision(DIGITS)) : value;
};

const readJson = (file: string): unknown => JSON.parse(readFileSync(file, 'utf8'), rounded);

/** Reads a JSON report, and keeps what the pages need. */
export function readRun(file: string): Run {
  const { machine, versions, settings, rows } = readJson(file) as Run;
  return {
    // The rest of a kernel's release can name the machine's owner.
    machine: { ...machine, kernel: /^[\d.]*/.exec(machine.kernel)?.[0] ?? '' },
    ...{ versions, settings },
    rows: rows.map(({ id, rounds }) => ({ id, rounds })),
  };
}

export const readRecord = (): Parts =>
  Object.fromEntries(
    parts.filter((part) => existsSync(fileOf(part))).map((part) => [part, readJson(fileOf(part))]),
  );

/** The parts of which a report has all rows. Throws if there is none, as after an interrupted run. */
function completeParts(run: Run): Part[] {
  const complete = parts.filter((part) =>
    partRows[part].every((id) => run.rows.some((row) => row.id === id)),
  );
  if (complete.length > 0) return complete;
  const needs = parts.map((part) => `\n  ${part}: ${partRows[part].join(', ')}`);
  throw new Error(`a report must have all rows of at least one part:${needs.join('')}`);
}

/** A page states these once for all runs of a part. */
const setupOf = ({ versions, settings, machine }: Run): string =>
  JSON.stringify([versions['kvraft'], versions['node'], settings, machine.processor, machine.cores]);

function runsOf(part: Part, reports: readonly Run[]): Run[] {
  const runs = reports
    .filter((run) => completeParts(run).includes(part))
    .map((run) => ({ ...run, rows: run.rows.filter(({ id }) => partRows[part].includes(id)) }));
  if (runs.length < 2 || new Set(runs.map(({ rows }) => JSON.stringify(rows))).size < runs.length)
    throw new Error(`the part "${part}" needs the reports of at least two separate runs`);
  const setups = new Set(runs.map(setupOf));
  if (setups.size > 1)
    throw new Error(
      `the runs of the part "${part}" differ in their versions, options or machine:\n  ${[...setups].join('\n  ')}`,
    );
  return runs;
}

/** Sorts reports into parts. Throws unless each of these parts has been measured at least twice in the same way. */
export const partsOf = (reports: readonly Run[]): Parts =>
  Object.fromEntries(
    [...new Set(reports.flatMap(completeParts))].map((part) => [part, runsOf(part, reports)]),
  );
