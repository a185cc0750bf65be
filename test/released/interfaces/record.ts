/**
 * Records the interfaces of a build, or only the named ones:
 * `node dist/test/released/interfaces/record.js <build directory> <release> [name …]`
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { formatted } from '../../support/formatted.ts';
import { interfaces } from './all.ts';
import { flatDeclarations } from './flat-declarations.ts';
import { answersTo } from './interface.ts';
import { recordOf } from './releases.ts';
import { Subject } from './subject.ts';

const [build, release, ...names] = process.argv.slice(2);
if (build === undefined || release === undefined) throw new Error('usage: record <build> <release> [name …]');
const folder = recordOf(release);

async function write(name: string, text: string): Promise<void> {
  const file = join(folder, name);
  writeFileSync(file, await formatted(file, text));
}

const isWanted = (name: string): boolean => names.length === 0 || names.includes(name);
mkdirSync(join(folder, 'types'), { recursive: true });
if (isWanted('types'))
  for (const [module, text] of flatDeclarations(build)) await write(`types/${module}.d.ts`, text);
await using subject = await Subject.start(build);
for (const each of interfaces.filter(({ name }) => isWanted(name))) {
  const requests = await each.requests(subject);
  const answers = await answersTo(each, requests, subject);
  for (const answer of answers) if (answer instanceof Error) throw answer;
  await write(
    `${each.name}.json`,
    JSON.stringify(requests.map((request, at) => ({ request, answer: answers[at] }))),
  );
}
