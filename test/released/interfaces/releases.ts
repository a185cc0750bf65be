/** Reads the records of released versions and compares current responses with them. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The build under test. */
export const THIS_BUILD = join(import.meta.dirname, '..', '..', '..', '..');

const RELEASED = join(THIS_BUILD, 'test', 'released');

/** The directory with a release's recorded interfaces. */
export const recordOf = (release: string): string => join(RELEASED, release, 'interfaces');

export const releases: readonly string[] = readdirSync(RELEASED).filter((name) => existsSync(recordOf(name)));

/** A request and the release's response. */
export interface Answered {
  readonly request: unknown;
  readonly answer: unknown;
  /** If the release's response was wrong: the reason why the record was changed. */
  readonly corrected?: string;
}

export const answersOf = (release: string, name: string): readonly Answered[] =>
  JSON.parse(readFileSync(join(recordOf(release), `${name}.json`), 'utf8')) as Answered[];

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
