/** The record is the run of `npm run bench -- --clients` whose figures the documentation shows. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Report } from '../report/report.ts';
import type { Round } from '../rows/sample.ts';
import { THIS_CHECKOUT } from '../systems/kvraft.ts';

export const RECORD_FILE = join(THIS_CHECKOUT, 'bench', 'pages', 'record.json');
const DIGITS = 4;

/** The part of a JSON report that the pages need. It leaves out error messages, which can contain paths. */
export interface RunRecord extends Omit<Report, 'results'> {
  readonly rows: readonly { readonly id: string; readonly rounds: readonly Round[] }[];
}

const rounded = (key: string, value: unknown): unknown => {
  if (key === 'intervals') return undefined;
  return typeof value === 'number' ? Number(value.toPrecision(DIGITS)) : value;
};

/** Reads a record, or reduces a JSON report to one. */
export function readRecord(file = RECORD_FILE): RunRecord {
  const { machine, versions, settings, rows } = JSON.parse(readFileSync(file, 'utf8'), rounded) as RunRecord;
  return {
    // The rest of a kernel's release can name the machine's owner.
    machine: { ...machine, kernel: /^[\d.]*/.exec(machine.kernel)?.[0] ?? '' },
    ...{ versions, settings },
    rows: rows.map(({ id, rounds }) => ({ id, rounds })),
  };
}
