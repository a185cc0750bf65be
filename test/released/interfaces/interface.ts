import type { Subject } from './subject.ts';

/** A public interface of kvraft, whose responses must stay compatible with those of the recorded releases. */
export interface Interface<Request, Target = Subject> {
  /** Also the name of the file with a release's recorded responses. */
  readonly name: string;
  /** Who is affected if a response changes. */
  readonly users: string;
  /** The reason why this machine cannot run the requests, such as a missing program, or false. */
  whyUnavailable?(): string | false;
  /** The codes of the problems that the requests provoke. The recorder refuses a status with any other. */
  readonly problems?: readonly string[];
  /** The requests to record for the next release, in order. A replay uses the recorded requests. */
  requests(subject: Target): readonly Request[] | Promise<readonly Request[]>;
  /**
   * Returns the object that executes requests. Its responses are plain JSON without run-dependent values
   * (versions, times, IDs). Anything that may grow must be in an object or list, where additions are allowed.
   */
  open(subject: Target): Answering<Request> | Promise<Answering<Request>>;
}

/** An interface that consists of files in a checkout, and needs no running server. */
export type FileInterface<Request> = Interface<Request, Pick<Subject, 'build'>>;

export interface Answering<Request> {
  answer(request: Request): unknown;
  close?(): Promise<void> | void;
}

/** Replaces values with their types, for values that differ between runs. */
export function shapeOf(value: unknown): unknown {
  if (Array.isArray(value)) {
    const shapes = value.map(shapeOf);
    // If all items have the same shape, keep only one.
    const common = shapes.find((shape) => shapes.every((other) => fits(other, shape)));
    return common === undefined ? shapes : [common];
  }
  if (typeof value !== 'object' || value === null) return value === null ? 'null' : typeof value;
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, shapeOf(field)]));
}

/** The fields of a status whose type, or whose number of items, depends on the time or the machine. */
const VARYING_FIELDS = [
  'clockSkewMs',
  'failures',
  'handover',
  'lastScrubAt',
  'lowResources',
  'problems',
  'recentRefusals',
  'slowdown',
];

/** Like `shapeOf`, for JSON that contains the status of a server. */
export const statusShapeOf = (json: string): unknown =>
  shapeOf(JSON.parse(json, (name, value: unknown) => (VARYING_FIELDS.includes(name) ? true : value)));

/** Whether two shapes are equal, except that the first can have empty lists where the second has items. */
function fits(shape: unknown, other: unknown): boolean {
  if (typeof shape !== 'object' || typeof other !== 'object') return shape === other;
  if (Array.isArray(shape) !== Array.isArray(other)) return false;
  if (Array.isArray(shape) && shape.length === 0) return true;
  const [own, others] = [Object.entries(shape!), Object.entries(other!)];
  return (
    own.length === others.length &&
    own.every(([name, field], at) => name === others[at]![0] && fits(field, others[at]![1]))
  );
}

/** Represents names as object keys, so that later releases can add more. */
export const setOf = (names: readonly unknown[]): object =>
  Object.fromEntries(names.map((name) => [String(name), true]));

/** All fields in a JSON value, each with its path, such as `servers[].id`. */
export function fieldsIn(value: unknown, path = ''): [path: string, value: unknown][] {
  if (Array.isArray(value)) return value.flatMap((each) => fieldsIn(each, `${path}[]`));
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap(([name, field]) => {
    const own = path === '' ? name : `${path}.${name}`;
    return [[own, field], ...fieldsIn(field, own)];
  });
}

/** The details of a status, or of a replica's description, that exist only for a while or after a retry. */
const TRANSIENT_PATH = /\b(?:(?:callers|failedLogins|failures|lowResources)\[\]|handover)\./;

const PROBLEM_CODE = /\bproblems\[\]\.code$/;

/**
 * The paths of all fields in a JSON value. Use it where values and list lengths vary. The fields of a problem exist
 * only while it does, so its code is included.
 */
export const fieldsOf = (value: unknown): object =>
  setOf(
    fieldsIn(value).flatMap(([path, field]) => {
      if (PROBLEM_CODE.test(path)) return [path, `${path}=${String(field)}`];
      return TRANSIENT_PATH.test(path) ? [] : path;
    }),
  );

/** The codes of the problems that a response would pin, although its interface does not provoke them. */
export function accidentalProblems(
  { problems = [] }: Pick<Interface<unknown>, 'problems'>,
  answer: unknown,
): string[] {
  const codes = fieldsIn(answer).flatMap(([name, field]) => {
    const [path = '', code = field] = name.split('=');
    return PROBLEM_CODE.test(path) && typeof code === 'string' ? code : [];
  });
  return [...new Set(codes)].filter((code) => !problems.includes(code));
}

/** The set of values at each of these paths. */
export function valuesOf(value: unknown, paths: readonly string[]): object {
  const all = fieldsIn(value);
  const valuesAt = (wanted: string): object =>
    setOf(
      all.flatMap(([path, field]) => (path === wanted ? [JSON.stringify(field).replaceAll('"', '')] : [])),
    );
  return Object.fromEntries(paths.map((path) => [path, valuesAt(path)]));
}

/**
 * Sends requests sequentially to a running build with an empty store. A failed request yields its error as
 * the response.
 */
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
