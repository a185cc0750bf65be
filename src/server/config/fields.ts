import { isIPv6 } from 'node:net';
import { dirname, resolve } from 'node:path';
import { describe } from '../../common/describe.ts';
import { KvraftError } from '../../common/errors.ts';
import { trimPath } from '../../common/input/files.ts';
import { BYTES_RULE, parseBytes } from '../../common/input/parse-bytes.ts';
import { parseDurationOrZero } from '../../common/input/parse-duration.ts';
import { isGarbled, NOT_UTF_8 } from '../../common/input/text.ts';
import { warningAboutPath, isQuoted, splitList, trimWord } from '../../common/input/words.ts';

/** Characters that no host name contains. They catch mistakes such as `http://a`, `a:8000` and `a,b`. */
const NO_HOST = /[\s:/,;@[\]]/;

/** State that all objects of one configuration share. */
export interface ConfigNotes {
  /** The line of each setting, by its path in lower case. */
  readonly lines: ReadonlyMap<string, number>;
  /** Receives the messages of `warn`. */
  readonly warnings: string[];
}

/**
 * The fields of one object in a configuration file. Names are case-insensitive. Each accessor consumes a
 * field, and returns undefined if it is absent. `done` rejects the fields that are left. Every error is one
 * line with the file, the setting's path and the problem.
 *
 * Environment `variables` can override any field except a list of objects.
 */
export class ConfigFields {
  readonly #file: string;
  readonly #location: string;
  readonly #variables: Variables;
  readonly #notes: ConfigNotes;
  /** The fields that an environment variable has overridden. */
  readonly #replaced = new Set<string>();
  readonly #values = new Map<string, { readonly name: string; readonly value: unknown }>();
  readonly #known: string[] = [];

  constructor(
    file: string,
    location: string,
    value: unknown,
    variables = new Variables({}),
    notes: ConfigNotes = { lines: new Map(), warnings: [] },
  ) {
    this.#file = file;
    this.#location = location;
    this.#variables = variables;
    this.#notes = notes;
    if (typeof value !== 'object' || value === null || Array.isArray(value)) {
      throw this.fault('', `expected an object { … }, got ${describe(value)}`);
    }
    for (const [name, field] of Object.entries(value)) {
      if (this.#values.has(name.toLowerCase())) throw this.fault(name, 'duplicate setting');
      this.#values.set(name.toLowerCase(), { name, value: field });
    }
  }

  /**
   * Creates the error for an invalid field, prefixed with its location in the file or with its environment variable.
   */
  fault(name: string, message: string): KvraftError {
    if (this.#replaced.has(name))
      return new KvraftError('INVALID_CONFIG', `${variableName(this.#location, name)}: ${message}`);
    const location = [this.#location, name].filter((part) => part !== '').join('.');
    const line = this.#notes.lines.get(location.toLowerCase().replace(/\[\d+\]$/, ''));
    const parts = [this.#file, line === undefined ? '' : `line ${line}`, location, message];
    return new KvraftError('INVALID_CONFIG', parts.filter((part) => part !== '').join(': '));
  }

  /** Records a fault that cannot be an error, because a release has accepted it. The field keeps the meaning that it had there. */
  warn(name: string, message: string): void {
    this.#notes.warnings.push(this.fault(name, message).message);
  }

  /** Reads a string and trims it. */
  word(name: string): string | undefined {
    const text = this.text(name);
    return text && trimWord(text);
  }

  text(name: string): string | undefined {
    return this.#text(name, this.#take(name));
  }

  /**
   * Reads a file or directory path. A relative path is relative to the configuration file, or to the working
   * directory if it comes from an environment variable.
   */
  path(name: string): string | undefined {
    // A release may have put data in a directory whose name is only whitespace.
    const written = this.#text(name, this.#take(name, String, trimPath));
    if (written === undefined) return undefined;
    const isVariable = this.#replaced.has(name);
    const path = trimPath(written, isVariable ? '' : dirname(this.#file));
    if (path === '' && written !== '') throw this.fault(name, `expected a path, got ${describe(written)}`);
    const warning = warningAboutPath(path);
    if (warning !== null) this.warn(name, `the path ${describe(path)} ${warning}`);
    return isVariable ? resolve(path) : path;
  }

  /** Like `path`, but resolves it. An empty path counts as absent. */
  absolutePath(name: string): string | undefined {
    const path = this.path(name) ?? '';
    return path === '' ? undefined : resolve(dirname(this.#file), path);
  }

  #text(name: string, value: unknown): string | undefined {
    if (value === undefined || typeof value === 'string') return value;
    throw this.fault(name, `expected a string, got ${describe(value)}`);
  }

  /** Reads a host name or IP address, stripping surrounding whitespace and brackets. */
  host(name: string): string | undefined {
    const value = this.#take(name);
    if (value === undefined) return undefined;
    const host = typeof value === 'string' ? trimWord(value).replace(/^\[(.*)\]$/s, '$1') : '';
    if (host !== '' && (!NO_HOST.test(host) || isIPv6(host))) return host;
    throw this.fault(name, `expected a host name or IP address, got ${describe(value)}`);
  }

  flag(name: string): boolean | undefined {
    const value = this.#take(name, readFlag);
    if (value === undefined || typeof value === 'boolean') return value;
    throw this.fault(name, `expected true or false, got ${describe(value)}`);
  }

  /**
   * Reads a nested object. Returns null if it is absent and no environment variable sets one of its `names`. Variables for its `others`
   * then have no effect.
   */
  object(name: string, names: readonly string[] = [], others: readonly string[] = []): ConfigFields | null {
    const value = this.#takeWritten(name);
    const location = this.#location === '' ? name : `${this.#location}.${name}`;
    if (value !== undefined || names.some((each) => this.#variables.find(location, each) !== undefined))
      return new ConfigFields(
        this.#file,
        location,
        value === undefined ? {} : value,
        this.#variables,
        this.#notes,
      );
    const needed = names.map((each) => variableName(location, each)).join(', ');
    for (const other of others) {
      if (readFlag(this.#variables.find(location, other) ?? 'false') === false) continue;
      this.#notes.warnings.push(
        `${variableName(location, other)}: has no effect without the setting ${location} or ${needed}`,
      );
    }
    return null;
  }

  /** Reads a string that must be one of `names`. */
  choice<Name extends string>(name: string, names: readonly Name[]): Name | undefined {
    const text = this.word(name);
    const choice = names.find((each) => each === text);
    if (choice === text) return choice;
    throw this.fault(name, `expected one of ${names.join(', ')}, got ${JSON.stringify(text)}`);
  }

  requiredInteger(name: string, min: number, max: number): number {
    const value = this.integer(name, min, max);
    if (value === undefined) throw this.#missing(name);
    return value;
  }

  integer(name: string, min: number, max: number): number | undefined {
    const value = this.#take(name, readInteger);
    if (value === undefined) return undefined;
    if (!Number.isInteger(value)) throw this.fault(name, `expected an integer, got ${describe(value)}`);
    return this.#within(name, value as number, min, max);
  }

  /** Reads a duration: a number of milliseconds, or a string with a unit. */
  milliseconds(name: string, min: number, max: number): number | undefined {
    const value = this.#take(name);
    if (value === undefined) return undefined;
    const duration = typeof value === 'string' ? parseDurationOrZero(trimWord(value), 1) : value;
    if (Number.isInteger(duration)) return this.#within(name, duration as number, min, max);
    throw this.fault(name, `expected a duration such as 500 (milliseconds) or "30s", got ${describe(value)}`);
  }

  /** Reads a size: a number of bytes, or a string with a unit. */
  bytes(name: string, min: number, max: number): number | undefined {
    const value = this.#take(name);
    if (value === undefined) return undefined;
    const bytes = typeof value === 'string' ? parseBytes(trimWord(value)) : value;
    if (Number.isInteger(bytes)) return this.#within(name, bytes as number, min, max);
    throw this.fault(name, `${BYTES_RULE}, got ${describe(value)}`);
  }

  #within(name: string, number: number, min: number, max: number): number {
    if (number >= min && number <= max) return number;
    throw this.fault(name, `must be between ${min} and ${max}, got ${number}`);
  }

  /** Reads a list of at most `max` strings. */
  texts(name: string, max: number): string[] | undefined {
    const value = this.#take(name, splitList);
    if (value === undefined) return undefined;
    if (!Array.isArray(value)) throw this.fault(name, `expected a list [ … ], got ${describe(value)}`);
    if (value.length > max) throw this.fault(name, `has ${value.length} items; the maximum is ${max}`);
    return value.map((item: unknown, at) => {
      if (typeof item === 'string') return item;
      throw this.fault(`${name}[${at}]`, `expected a string, got ${describe(item)}`);
    });
  }

  /** Like `texts`, but trims each string. */
  words(name: string, max: number): string[] | undefined {
    return this.texts(name, max)?.map(trimWord);
  }

  /** Reads a list of `min` to `max` objects. If `min` is 0, the field is optional. */
  list(name: string, min: number, max: number): ConfigFields[] {
    const value = this.#takeWritten(name);
    if (value === undefined && min === 0) return [];
    if (value === undefined) throw this.#missing(name);
    if (!Array.isArray(value)) throw this.fault(name, `expected a list [ … ], got ${describe(value)}`);
    if (value.length < min) throw this.fault(name, 'must list at least one server');
    if (value.length > max)
      throw this.fault(name, `has ${value.length} entries; the maximum for a cluster is ${max}`);
    const location = this.#location === '' ? name : `${this.#location}.${name}`;
    return value.map(
      (item: unknown, at) =>
        new ConfigFields(this.#file, `${location}[${at}]`, item, new Variables({}), this.#notes),
    );
  }

  done(): void {
    for (const [key, { name }] of this.#values) {
      if (this.#isKnown(name)) continue;
      const nearest = this.#known.toSorted(
        (a, b) => distance(key, a.toLowerCase()) - distance(key, b.toLowerCase()),
      )[0];
      throw this.fault(name, `unknown setting${nearest === undefined ? '' : `; did you mean ${nearest}?`}`);
    }
  }

  /** Creates the error for a missing field, and points out a likely misspelling among the fields not yet consumed. */
  #missing(name: string): KvraftError {
    const unknown = [...this.#values.values()].filter((field) => !this.#isKnown(field.name));
    const near = unknown.find((field) => distance(field.name.toLowerCase(), name.toLowerCase()) <= 2);
    return this.fault(
      name,
      `required setting is missing${near === undefined ? '' : `; is ${near.name} a misspelling of it?`}`,
    );
  }

  #isKnown(name: string): boolean {
    return this.#known.some((known) => known.toLowerCase() === name.toLowerCase());
  }

  /** Returns the field's environment variable, parsed by `read`, or else the value in the file. */
  #take(name: string, read: (text: string) => unknown = String, trim = trimWord): unknown {
    const written = this.#takeWritten(name);
    const text = this.#variables.find(this.#location, name, trim);
    if (text !== undefined) this.#replaced.add(name);
    const value = text === undefined ? written : read(text);
    if ([value].flat().some((each) => typeof each === 'string' && isGarbled(each)))
      this.warn(name, NOT_UTF_8);
    if (text !== undefined && read === splitList && isQuoted(trimWord(text)))
      this.warn(name, 'includes its quotes');
    return value;
  }

  #takeWritten(name: string): unknown {
    this.#known.push(name);
    return this.#values.get(name.toLowerCase())?.value;
  }
}

const FLAGS = new Map([
  ['true', true],
  ['false', false],
]);

// Parsers for environment variables. Invalid text is passed through, so that it is rejected like a value in the file.
const readFlag = (text: string): unknown => FLAGS.get(trimWord(text).toLowerCase()) ?? text;
const readInteger = (text: string): unknown => (/^\d+$/.test(trimWord(text)) ? Number(trimWord(text)) : text);

/** Levenshtein's edit distance. */
function distance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 1; i <= a.length; i++) {
    const next = [i];
    for (let j = 1; j <= b.length; j++) {
      const substituted = (row[j - 1] ?? 0) + (a[i - 1] === b[j - 1] ? 0 : 1);
      next.push(Math.min(substituted, (row[j] ?? 0) + 1, (next[j - 1] ?? 0) + 1));
    }
    row = next;
  }
  return row[b.length] ?? 0;
}

/** The environment variables of a process. */
export type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Environment variables that override settings: KVRAFT_REQUEST_TIMEOUT_MS for `requestTimeoutMs`,
 * KVRAFT_TLS_CERT for `tls.cert`, and so on. An empty or blank variable counts as unset.
 */
export class Variables {
  readonly #environment: Environment;
  /** The names of the variables that `find` has found. */
  readonly found = new Set<string>();

  constructor(environment: Environment) {
    this.#environment = environment;
  }

  /** The value of the variable for a field. `location` is the path of the object that contains the field. */
  find(location: string, field: string, trim = trimWord): string | undefined {
    const name = variableName(location, field);
    const text = this.#environment[name];
    if (text === undefined || trim(text) === '') return undefined;
    this.found.add(name);
    return text;
  }
}

/** The name of the variable for a field, in upper snake case. */
export const variableName = (location: string, field: string): string =>
  ['kvraft', location, field]
    .filter((part) => part !== '')
    .join('_')
    .replaceAll(/(?<=[a-z])(?=[A-Z])/g, '_')
    .toUpperCase();
