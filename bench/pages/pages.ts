import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { formatted } from '#test/support/formatted.js';
import { THIS_CHECKOUT } from '../systems/kvraft.ts';
import type { Parts } from './record.ts';
import { readmeSection, resultsSection } from './sections.ts';

const START = '<!-- `npm run bench:docs` generates this section. -->';
const END = '<!-- End of the generated section. -->';

export interface Page {
  readonly file: string;
  readonly section: (parts: Parts) => string;
}

export const pages: readonly Page[] = [
  { file: join(THIS_CHECKOUT, 'docs', 'performance.md'), section: resultsSection },
  { file: join(THIS_CHECKOUT, 'README.md'), section: readmeSection },
];

/** The text of a page, with its generated section replaced. */
export async function pageText({ file, section }: Page, parts: Parts): Promise<string> {
  const text = readFileSync(file, 'utf8');
  const [start, end] = [text.indexOf(START), text.indexOf(END)];
  if (start < 0 || end < start) throw new Error(`${file} has no generated section`);
  return `${text.slice(0, start)}${START}\n\n${await formatted(file, section(parts))}\n${text.slice(end)}`;
}
