import { execFileSync } from 'node:child_process';
import { renameSync } from 'node:fs';
import { basename, join } from 'node:path';
import { programFile } from './programs.ts';
import { root } from './root.ts';

const compiled = new Set<string>();

/**
 * Compiles a C file of the repository, once per process, and returns the program's path. The program goes into
 * `dist/`, because temporary directories are often mounted with `noexec`.
 */
export function compileProgram(source: string): string {
  const program = join(import.meta.dirname, basename(source, '.c'));
  if (compiled.has(program)) return program;
  // Another test process may be running the program.
  const draft = `${program}.${process.pid}`;
  execFileSync(programFile('gcc'), ['-pthread', '-o', draft, join(root, source)]);
  renameSync(draft, program);
  compiled.add(program);
  return program;
}
