import { InvalidArgumentError, Option } from 'commander';
import { KvraftError } from '../../base/errors.ts';
import { limits } from '../../base/limits.ts';
import type { Fence, Moment } from '../../client/index.ts';
import { durationOption, parseDuration } from '../options.ts';
import type { ClientSession } from './session.ts';

export function parseVersion(text: string): number {
  const version = Number(text);
  if (!/^\d+$/.test(text) || version < 1 || !Number.isSafeInteger(version)) {
    throw new InvalidArgumentError('a version is a whole number from 1 on');
  }
  return version;
}

export function parseCount(text: string): number {
  if (!/^\d{1,15}$/.test(text) || Number(text) < 1) {
    throw new InvalidArgumentError('must be a whole number from 1 on');
  }
  return Number(text);
}

/** What a counter changes by, as `5` or `-5`. */
export function parseChange(text: string): number {
  if (!/^[+-]?\d+$/.test(text)) throw new InvalidArgumentError('a counter changes by a whole number');
  if (!Number.isSafeInteger(Number(text)))
    throw new InvalidArgumentError(`a counter changes by ${Number.MAX_SAFE_INTEGER} at most`);
  return Number(text);
}

/** Null: the key is to stay. */
export const parseLastingTtl = (text: string): number | null =>
  text === 'never' ? null : parseDuration(text);

/** A value from the command line; `-` stands for all of standard input, byte by byte. */
export async function readValue(session: ClientSession, argument: string): Promise<string | Buffer> {
  return argument === '-' ? session.readInput(limits.valueBytesCeiling) : argument;
}

/** A prefix that may stand by itself or behind `--prefix`. */
export function onePrefix(argument: string | undefined, option: string | undefined): string | undefined {
  if (argument !== undefined && option !== undefined)
    throw new KvraftError('INVALID_ARGUMENT', 'a prefix stands by itself or behind --prefix, not both');
  return argument ?? option;
}

export const ttlOption = (): Option =>
  durationOption('--ttl <duration>', 'let the key expire after 30s, 5m, 1h30m, …');
export const jsonOption = (): Option => new Option('--json', 'print JSON for programs');
export const ifVersionOption = (): Option =>
  new Option('--if-version <version>', 'only if the key has this version').argParser(parseVersion);
/** What `kvraft lock` tells the command that it runs: `<token>:<lock>`. */
export function parseFence(text: string): Fence {
  const [, token = '', lock = ''] = /^(\d{1,16}):(.+)$/s.exec(text) ?? [];
  if (token === '') throw new InvalidArgumentError('a fence is what KVRAFT_FENCE holds under kvraft lock');
  return { lock, token: Number(token) };
}

export const fenceOption = (): Option =>
  new Option('--fence <fence>', 'only as long as the lock is held: KVRAFT_FENCE of kvraft lock').argParser(
    parseFence,
  );

export const staleOption = (): Option =>
  new Option('--stale', 'what the server at hand has, without asking the others');

/** A version, or a time ago. */
export function parseMoment(text: string): Moment {
  if (/^\d+$/.test(text)) return parseVersion(text);
  return { ago: parseDuration(text) };
}

export const atOption = (name = '--at'): Option =>
  new Option(`${name} <version or time>`, 'what was there at a version, or 30s, 10m, 1h ago').argParser(
    parseMoment,
  );

export const consistency = (stale: true | undefined): { consistency?: 'stale' } =>
  stale ? { consistency: 'stale' } : {};
