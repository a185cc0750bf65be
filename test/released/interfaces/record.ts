/**
 * Records the interfaces of a build, or only the named ones:
 * `node dist/test/released/interfaces/record.js <build directory> <release> [name …]`
 */
import { formatted } from '../../support/formatted.ts';
import { interfaces } from './all.ts';
import { flatDeclarations } from './flat-declarations.ts';
import { accidentalProblems, answersTo } from './interface.ts';
import { textOf, writeRecord } from './records.ts';
import { Subject } from './subject.ts';

const [build, release, ...names] = process.argv.slice(2);
if (build === undefined || release === undefined) throw new Error('usage: record <build> <release> [name …]');

const isWanted = (name: string): boolean => names.length === 0 || names.includes(name);
if (isWanted('types'))
  for (const [module, text] of flatDeclarations(build)) {
    const file = `types/${module}.d.ts`;
    writeRecord(release, file, await formatted(file, text));
  }
await using subject = await Subject.start(build);
for (const each of interfaces.filter(({ name }) => isWanted(name))) {
  const requests = await each.requests(subject);
  const answers = await answersTo(each, requests, subject);
  for (const answer of answers) if (answer instanceof Error) throw answer;
  // A replay would require such a problem in a healthy cluster.
  const problems = accidentalProblems(each, answers).join(', ');
  if (problems !== '')
    throw new Error(`${each.name} would pin ${problems}: remove the cause, or add it to its \`problems\``);
  const answered = requests.map((request, at) => ({ request, answer: answers[at] }));
  writeRecord(release, `${each.name}.json`, textOf(answered));
}
