import { dirname, join } from 'node:path';
import { programFile, type ProgramName } from '#test/support/programs.js';

/** The path of a program that the tests' installer or the PATH provides. Returns the bare name if it is missing. */
export function programPath(name: ProgramName): string {
  try {
    return programFile(name);
  } catch {
    return name;
  }
}

/** A client from the same package as `valkey-server`. */
export const valkeyTool = (name: 'valkey-cli' | 'valkey-benchmark'): string =>
  join(dirname(programPath('valkey-server')), name);
