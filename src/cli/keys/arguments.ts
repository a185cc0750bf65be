import { InvalidArgumentError, Option } from 'commander';
import { invalid } from '../../common/errors.ts';
import {
  CLOCK_TIME_RULE,
  impliedOffset,
  parseClockTime,
  parseUnixTime,
} from '../../common/input/clock-time.ts';
import { limits } from '../../common/limits.ts';
import type { Fence, Moment } from '../../client/index.ts';
import { durationOption, parseDuration } from '../program/options.ts';
import type { ClientSession } from '../connection/session.ts';

export function parseVersion(text: string): number {
  const version = Number(text);
  if (!/^\d+$/.test(text) || version < 1 || !Number.isSafeInteger(version)) {
    throw new InvalidArgumentError('a version must be a whole number, 1 or greater');
  }
  return version;
}

export function parseCount(text: string): number {
  if (!/^\d{1,15}$/.test(text) || Number(text) < 1) {
    throw new InvalidArgumentError('must be a whole number, 1 or greater');
  }
  return Number(text);
}

/** Parses a counter increment, such as `5` or `-5`. */
export function parseChange(text: string): number {
  if (!/^[+-]?\d+$/.test(text)) throw new InvalidArgumentError('the increment must be a whole number');
  if (!Number.isSafeInteger(Number(text)))
    throw new InvalidArgumentError(`the increment must not exceed ${Number.MAX_SAFE_INTEGER} in magnitude`);
  return Number(text);
}

/** Parses a TTL. Returns null for `never`. */
export const parseLastingTtl = (text: string): number | null =>
  text === 'never' ? null : parseDuration(text);

/** Returns a value argument. `-` reads all of standard input as raw bytes. */
export async function readValue(session: ClientSession, argument: string): Promise<string | Buffer> {
  return argument === '-' ? session.readInput(limits.valueBytesCeiling) : argument;
}

/** Returns the prefix, which can be given either as an argument or with `--prefix`. */
export function onePrefix(argument: string | undefined, option: string | undefined): string | undefined {
  if (argument !== undefined && option !== undefined)
    throw invalid('specify the prefix as an argument or with --prefix, not both');
  return argument ?? option;
}

export const ttlOption = (): Option =>
  durationOption('--ttl <duration>', 'expire the key after this time, such as 30s, 5m or 1h30m');
export { jsonOption } from '../program/options.ts';
export const ifVersionOption = (): Option =>
  new Option('--if-version <version>', 'only if the key has this version').argParser(parseVersion);
/** Parses the `<token>:<lock>` value that `kvraft lock` passes to its command. */
export function parseFence(text: string): Fence {
  const [, token = '', lock = ''] = /^(\d{1,16}):(.+)$/s.exec(text) ?? [];
  if (token === '')
    throw new InvalidArgumentError('must be the value of KVRAFT_FENCE, which kvraft lock sets');
  return { lock, token: Number(token) };
}

export const fenceOption = (): Option =>
  new Option(
    '--fence <fence>',
    'write only while the lock is held; pass the KVRAFT_FENCE that kvraft lock sets',
  ).argParser(parseFence);

/** The options that several write commands share. Only some of them have `ttlOption`. */
export interface WriteFlags {
  readonly ttl?: number;
  readonly fence?: Fence;
  readonly json?: true;
}

export const staleOption = (): Option =>
  new Option('--stale', "read the connected server's local data, which may be out of date");

/**
 * Parses a version, a clock time, or a duration that means that long ago. Commands and logs print times in UTC, so a time without
 * a zone is accepted only where local time is UTC.
 */
export function parseMoment(text: string): Moment {
  if (/^\d+$/.test(text)) return parseVersion(text);
  if (text.startsWith('@')) {
    const unixMs = parseUnixTime(text);
    if (unixMs !== null) return new Date(unixMs);
    throw new InvalidArgumentError('write a Unix time in seconds or milliseconds, as in @1769782300');
  }
  if (!/[:/]|\d-|^(?:to|yester)day|[ap]m$/i.test(text))
    return { ago: parseDuration(text.replace(/\s+ago$/i, '')) };
  const nowMs = Date.now();
  const timeMs = parseClockTime(text, nowMs);
  if (timeMs === null) throw new InvalidArgumentError(CLOCK_TIME_RULE);
  const offset = impliedOffset(text, nowMs);
  if (offset !== null)
    throw new InvalidArgumentError(
      `kvraft prints times in UTC, but this machine has another time zone: write "${text.trim()}Z" for UTC, or "${text.trim()}${offset}" for local time`,
    );
  return new Date(timeMs);
}

export const atOption = (name = '--at'): Option =>
  new Option(
    `${name} <version or time>`,
    'use the state at this version, at a clock time such as 14:05Z, or this long ago, such as 10m',
  ).argParser(parseMoment);

export const consistency = (stale: true | undefined): { consistency?: 'stale' } =>
  stale ? { consistency: 'stale' } : {};
