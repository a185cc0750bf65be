import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Subject } from './subject.ts';

/** Something of kvraft that others have been written against: it answers requests, and goes on to answer them so. */
export interface Interface<Request> {
  /** Also that of the file with what a release answered. */
  readonly name: string;
  /** Who is in trouble when an answer is another one. */
  readonly users: string;
  /** What the next release will be asked, in this order. Earlier ones have requests of their own on record. */
  requests(subject: Subject): readonly Request[] | Promise<readonly Request[]>;
  /**
   * Gives what answers the requests. What differs from run to run (versions, times, ids) is left out of its answers, which
   * are plain JSON; what may grow stands in objects and lists, in which more is no fault.
   */
  open(subject: Subject): Answering<Request> | Promise<Answering<Request>>;
}

export interface Answering<Request> {
  answer(request: Request): unknown;
  close?(): Promise<void> | void;
}

/** A module of a build, which is taken to have the types of today's. */
export const moduleOf = <Module>(build: string, path: string): Promise<Module> =>
  import(pathToFileURL(join(build, 'dist', path)).href) as Promise<Module>;

/** What kind of value stands where, for what differs from run to run. */
export function shapeOf(value: unknown): unknown {
  if (Array.isArray(value)) {
    const shapes = value.map(shapeOf);
    // Of a list the first item tells all.
    return new Set(shapes.map((shape) => JSON.stringify(shape))).size === 1 ? shapes.slice(0, 1) : shapes;
  }
  if (typeof value !== 'object' || value === null) return value === null ? 'null' : typeof value;
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, shapeOf(field)]));
}

/** Names of which there may be more later. */
export const setOf = (names: readonly unknown[]): object =>
  Object.fromEntries(names.map((name) => [String(name), true]));

/** The paths of all fields in a JSON value, such as `servers[].id`. Use it where values and list lengths vary. */
export function fieldsOf(value: unknown): object {
  const pathsIn = (item: unknown, path: string): string[] => {
    if (Array.isArray(item)) return item.flatMap((each) => pathsIn(each, `${path}[]`));
    if (typeof item !== 'object' || item === null) return [];
    return Object.entries(item).flatMap(([name, field]) => {
      const own = path === '' ? name : `${path}.${name}`;
      return [own, ...pathsIn(field, own)];
    });
  };
  return setOf(pathsIn(value, ''));
}

/** Asks a running build one request after the other, with an empty store. An error stands for the answer that failed. */
export async function answersTo<Request>(
  asked: Interface<Request>,
  requests: readonly Request[],
  subject: Subject,
): Promise<unknown[]> {
  await subject.reset();
  const answering = await asked.open(subject);
  const answers: unknown[] = [];
  for (const request of requests) {
    try {
      answers.push(await answering.answer(request));
    } catch (error) {
      answers.push(error);
    }
  }
  await answering.close?.();
  return answers;
}
