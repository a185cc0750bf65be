/** Puts generated tables into pages, and formats generated files as `npm run format` would. */
import { readFileSync } from 'node:fs';
import { extname, join } from 'node:path';
import { format, type Oxfmtrc } from 'oxfmt';
import { root } from './root.ts';

// oxfmt's `format` does not read the configuration file.
const { overrides = [], ...common } = JSON.parse(
  readFileSync(join(root, '.oxfmtrc.json'), 'utf8'),
) as Oxfmtrc;

/** The extension of `file` selects the language and its options. */
export async function formatted(file: string, text: string): Promise<string> {
  const own = overrides.find(({ files }) => files.includes(`*${extname(file)}`));
  const { code, errors } = await format(file, text, { ...common, ...own?.options });
  if (errors.length > 0) throw new Error(`cannot format ${file}: ${errors[0]?.message}`);
  return code;
}

export type Table = readonly (readonly string[])[];

/** Replaces the table below each marker. */
export function withTables(page: string, tables: Readonly<Record<string, Table>>): string {
  return Object.entries(tables).reduce((text, [title, [head = [], ...rows]]) => {
    const marker = `<!-- \`npm run reference\` generates the table of ${title}. -->\n\n`;
    const [before, after] = text.split(marker);
    if (after === undefined) throw new Error(`the manual lacks the line ${marker}`);
    const lines = [head, head.map(() => '-'), ...rows].map((cells) => `| ${cells.join(' | ')} |\n`);
    return `${before}${marker}${lines.join('')}${after.replace(/^(\|.*\n)+/, '')}`;
  }, page);
}
