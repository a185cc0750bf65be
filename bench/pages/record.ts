/** The record holds the runs whose figures the documentation shows. Each of its parts is one run. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Report } from '../report/report.ts';
import { clientRows } from '../rows/rows.ts';
import type { Round } from '../rows/sample.ts';
import { THIS_CHECKOUT } from '../systems/kvraft.ts';

const DIGITS = 4;

/** The rows of each part. bench/README.md has the commands that measure them. */
export const partRows = {
  local: ['write-50', ...clientRows.map(({ id }) => id)],
  cloud: ['cloud-set', 'cloud-ordinary', 'cloud-bullmq', 'cloud-zones'],
  tail: ['cloud-tail'],
  failover: ['kill', 'rest', 'memory'],
};

export type Part = keyof typeof partRows;

export const parts = Object.keys(partRows) as Part[];

/** What the pages need of a JSON report. It leaves out error messages, which can contain paths. */
export interface Run extends Omit<Report, 'results'> {
  readonly rows: readonly { readonly id: string; readonly rounds: readonly Round[] }[];
}

/** A part that has not been measured is absent. */
export type Runs = { readonly [part in Part]?: Run };

export const fileOf = (part: Part): string =>
  join(THIS_CHECKOUT, 'bench', 'pages', 'records', `${part}.json`);

const rounded = (key: string, value: unknown): unknown => {
  if (key === 'intervals') return undefined;
  return typeof value === 'number' ? Number(value.toPrecision(DIGITS)) : value;
};

/** Reads a part of the record, or reduces a JSON report to the same form. */
export function readRun(file: string): Run {
  const { machine, versions, settings, rows } = JSON.parse(readFileSync(file, 'utf8'), rounded) as Run;
  return {
    // The rest of a kernel's release can name the machine's owner.
    machine: { ...machine, kernel: /^[\d.]*/.exec(machine.kernel)?.[0] ?? '' },
    ...{ versions, settings },
    rows: rows.map(({ id, rounds }) => ({ id, rounds })),
  };
}

export const readRecord = (): Runs =>
  Object.fromEntries(
    parts.filter((part) => existsSync(fileOf(part))).map((part) => [part, readRun(fileOf(part))]),
  );

/** The parts of which a run has all rows. Throws if there is none, as after an interrupted run. */
export function partsOf(run: Run): Runs {
  const complete = parts.flatMap((part) => {
    const rows = run.rows.filter(({ id }) => partRows[part].includes(id));
    return rows.length === partRows[part].length ? [[part, { ...run, rows }] as const] : [];
  });
  if (complete.length > 0) return Object.fromEntries(complete);
  const needs = parts.map((part) => `\n  ${part}: ${partRows[part].join(', ')}`);
  throw new Error(`a report must have all rows of at least one part:${needs.join('')}`);
}
