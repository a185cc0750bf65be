/** Reads the records of released versions and compares current responses with them. */
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { DeclarationFiles } from './declaration-files.ts';
import type { Answered } from './differences.ts';
import { Records } from './records.ts';

/** The build under test. */
export const THIS_BUILD = join(import.meta.dirname, '..', '..', '..', '..');

export const RELEASED = join(THIS_BUILD, 'test', 'released');

export const records = new Records(RELEASED);

/** The recorded releases, oldest first. */
export const releases: readonly string[] = records.releases();

/** The names of the interfaces that a release has recorded. */
export const interfacesOf = (release: string): string[] =>
  records.filesOf(release).flatMap((file) => /^(.*)\.json$/.exec(file)?.[1] ?? []);

export const answersOf = (release: string, name: string): readonly Answered[] =>
  JSON.parse(records.read(release, `${name}.json`)) as Answered[];

/** The path of a module's declarations in `typesOf`. */
export const typesPath = (module: string): string => `/types/${module}.d.ts`;

export const typesOf = (release: string): DeclarationFiles =>
  new DeclarationFiles((path) => records.read(release, path.slice('/'.length)));

/** Whether a replay of `newer` also checks all of `older`: it begins with the same requests, and pins no less. */
export const implies = (newer: readonly Answered[], older: readonly Answered[]): boolean =>
  older.every(
    ({ request, answer }, at) =>
      isDeepStrictEqual(request, newer[at]?.request) && lost(answer, newer[at]?.answer).length === 0,
  );

/**
 * Lists the parts of a recorded response that the current one lacks, each with its path. Objects may have
 * gained fields.
 */
export function lost(then: unknown, now: unknown, path: readonly string[] = []): string[] {
  if (typeof then === 'object' && then !== null && typeof now === 'object' && now !== null) {
    const isLonger = Array.isArray(now) && now.length > Object.keys(then).length;
    if (!isLonger)
      return Object.entries(then).flatMap(([name, value]) =>
        lost(value, (now as Record<string, unknown>)[name], [...path, name]),
      );
  }
  if (Object.is(then, now)) return [];
  const text = now === undefined ? 'is missing' : `is now ${JSON.stringify(now)}`;
  return [`${[...path, JSON.stringify(then)].join(': ')} ${text}`];
}
