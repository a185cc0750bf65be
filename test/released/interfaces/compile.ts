import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { root as checkout } from '../../support/root.ts';

const PROGRAM = 'program.ts';

const compilerOptions = {
  strict: true,
  exactOptionalPropertyTypes: true,
  module: 'nodenext',
  target: 'es2023',
  lib: ['es2023', 'esnext.disposable'],
  types: ['node'],
  skipLibCheck: true,
  noEmit: true,
};

/** Compiles a program together with directories of modules. Returns the error reasons by source line. */
export function compile(
  folders: ReadonlyMap<string, ReadonlyMap<string, string>>,
  lines: readonly string[],
): Map<string, string> {
  const root = mkdtempSync(join(tmpdir(), 'kvraft-types-'));
  try {
    // Some types depend on those of other packages.
    symlinkSync(join(checkout, 'node_modules'), join(root, 'node_modules'));
    for (const [folder, modules] of folders) {
      mkdirSync(join(root, folder));
      // Write them as .ts files, because the compiler does not report errors in declaration files.
      for (const [module, text] of modules) writeFileSync(join(root, folder, `${module}.ts`), text);
    }
    writeFileSync(join(root, PROGRAM), lines.join('\n'));
    writeFileSync(join(root, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
    const tsc = join(checkout, 'node_modules', 'typescript', 'bin', 'tsc');
    const { stdout } = spawnSync(process.execPath, [tsc, '--pretty', 'false'], {
      cwd: root,
      encoding: 'utf8',
    });
    const errors = stdout.split(/^(?=\S)/m).filter((error) => error !== '');
    return new Map(errors.map((error) => errorOf(error.replaceAll(`${root}/today/`, ''), lines)));
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
}

/**
 * Extracts an error's source line and its reason: the last line of the message, preceded by the member that
 * it concerns.
 */
function errorOf(error: string, lines: readonly string[]): [line: string, reason: string] {
  const [, file, number, text = ''] = /^(.*)\((\d+),\d+\): error TS\d+: ([^]*)$/.exec(error) ?? [];
  const line = lines[Number(number) - 1];
  // An error in a module is fatal, because an unresolved type would be assignable to everything.
  if (file !== PROGRAM || line === undefined) throw new Error(`the types cannot be compared: ${error}`);
  const said = text
    .trimEnd()
    .split('\n')
    .map((each) => each.trim().replaceAll(/import\("[^"]*"\)\./g, ''));
  const member = said.findLast((each) => /^The? types? (of|returned)|^Types of/.test(each));
  return [line, [...(member === undefined || member === said.at(-1) ? [] : [member]), said.at(-1)].join(' ')];
}
