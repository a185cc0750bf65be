/** Which arguments of a Redis command are keys or channels, and what the command does with them. */
import { parseInteger } from '../../api/redis/numbers.ts';
import { RELEASE } from '../../common/releases.ts';
import type { KeyNeed } from '../access/key-patterns.ts';
import type { Permissions } from '../access/permissions.ts';

/**
 * The key flags of Redis. A command reads (RO), changes (RW), overwrites (OW) or removes (RM) a key. `access` means that it returns
 * or copies stored data, and the other words say how it changes the data.
 */
export type KeyUse =
  | 'RO'
  | 'RO access'
  | 'RW access'
  | `${'RW' | 'RW access'} ${'insert' | 'update' | 'delete'}`
  | 'RW update delete'
  | `OW ${'insert' | 'update'}`
  | 'RM delete';

type Args = readonly string[];

/** Some of the arguments of a command. `first`, `last` and `step` are what COMMAND reports. */
export interface Positions {
  /** The index of the first one, or 0 for none. */
  readonly first: number;
  /** The index of the last one; negative counts from the end. */
  readonly last: number;
  readonly step: number;
  /** Returns the others, whose positions depend on the arguments. */
  readonly find?: (args: Args) => Args;
}

/** Describes for clients how to find the keys that `find` returns. */
export type KeySearch = { readonly use: KeyUse } & (
  | { readonly by: 'count'; readonly at: number; readonly step: number }
  /** The keyword is at index `from` or later. It precedes one key, or as many keys as there are arguments after them. */
  | { readonly by: 'keyword'; readonly keyword: string; readonly from: number; readonly keys: 'one' | 'half' }
  | { readonly by: 'unknown' }
);

export interface KeySpec extends Positions {
  readonly firstUse: KeyUse;
  readonly othersUse: KeyUse;
  /** Present if the use depends on the options. `firstUse` then covers all of them. */
  readonly useWith?: (args: Args) => KeyUse;
  /** Present if the command needs other permissions than Valkey's flags say. */
  readonly neededUse?: (args: Args, release: number) => KeyUse;
  readonly searches?: readonly KeySearch[];
  readonly channels?: Positions;
  /** For a command that lists keys: the prefix that they all have. */
  readonly listedPrefix?: (args: Args) => string;
}

export const keysAt = (first: number, last: number, firstUse: KeyUse, othersUse = firstUse): KeySpec => ({
  first,
  last,
  step: 1,
  firstUse,
  othersUse,
});

export const oneKey = (use: KeyUse): KeySpec => keysAt(1, 1, use);
export const twoKeys = (first: KeyUse, second = first): KeySpec => keysAt(1, 2, first, second);
export const allKeys = (first: KeyUse, others = first): KeySpec => keysAt(1, -1, first, others);
export const subcommandKey = (use: KeyUse): KeySpec => keysAt(2, 2, use);

export const noKeys = (use: KeyUse): KeySpec => ({ ...keysAt(0, 0, use), step: 0 });
export const NO_KEYS = noKeys('RO');

export const channelsAt = (first: number, last: number): KeySpec => ({
  ...NO_KEYS,
  channels: { first, last, step: 1 },
});

export const listedKeys = (listedPrefix: (args: Args) => string): KeySpec => ({ ...NO_KEYS, listedPrefix });

/** The keys that follow their count, which is at index `at`. Each takes `step` arguments. */
export const countedKeys = (at: number, use: KeyUse, before = noKeys(use), step = 1): KeySpec => ({
  ...before,
  othersUse: use,
  searches: [{ use, by: 'count', at, step }],
  find(args) {
    const count = parseInteger(args[at] ?? '') ?? 0;
    const found =
      count > 0 && at + step * count < args.length ? args.slice(at + 1, at + 1 + step * count) : [];
    return step === 1 ? found : found.filter((_, index) => index % step === 0);
  },
});

/** Whether the first argument is the only key, as it is for most commands. */
export const isOneKey = ({ last, find }: Positions): boolean => last === 1 && find === undefined;

export function argumentsAt(positions: Positions, args: Args): Args {
  if (isOneKey(positions) && args.length > 1) return [args[1] as string];
  const { first, step, find } = positions;
  const found: string[] = [];
  const last = positions.last < 0 ? args.length + positions.last : Math.min(positions.last, args.length - 1);
  for (let at = first; at > 0 && at <= last; at += step) found.push(args[at] as string);
  return find === undefined ? found : found.concat(find(args));
}

export const useAt = ({ firstUse, othersUse }: KeySpec, position: number): KeyUse =>
  position === 0 ? firstUse : othersUse;

/** What a key pattern of this user must allow for the key at a position among the keys of a command. */
export function needAt(
  permissions: Permissions | null,
  keys: KeySpec,
  args: Args,
  position: number,
  release = RELEASE,
): KeyNeed {
  if (permissions?.hasOneWayPatterns !== true) return 'any';
  const use = keys.neededUse?.(args, release) ?? keys.useWith?.(args) ?? useAt(keys, position);
  const writes = /insert|update|delete/.test(use);
  return use.includes('access') ? (writes ? 'both' : 'read') : writes ? 'write' : 'any';
}
