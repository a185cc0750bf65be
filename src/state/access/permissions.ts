import { limits } from '../../common/limits.ts';
import { rangeOf } from '../../api/transaction.ts';
import type { Grants, KeyRange, PermissionLevel } from '../../api/access-change.ts';

/** A user's permissions, as key ranges. A permission on all keys also covers resources that are not keys. */
export class Permissions {
  /** True for administrators too. */
  readonly mayBackUp: boolean;
  /** The Redis commands that any of the user's roles denies, or null if there are none. */
  readonly deniedCommands: ReadonlySet<string> | null;
  readonly #allowedCommands: ReadonlySet<string>;
  /** The command that each new name stands for, and null for the names that are no longer valid. Null if no role renames one. */
  readonly #commandsByName: ReadonlyMap<string, string | null> | null;
  readonly #ranges: Readonly<Record<PermissionLevel, readonly KeyRange[]>>;

  constructor(all: readonly Grants[]) {
    const ranges = all.flatMap((grants) => grants.ranges ?? []);
    const manage = all.flatMap((grants) => grants.manage.map(rangeOf));
    const write = [...manage, ...all.flatMap((grants) => grants.write.map(rangeOf))];
    const read = [...write, ...all.flatMap((grants) => grants.read.map(rangeOf))];
    this.#ranges = {
      read: joined([...read, ...ranges.filter(({ right }) => right !== 'write')]),
      write: joined([...write, ...ranges.filter(({ right }) => right !== 'read')]),
      manage: joined(manage),
    };
    this.mayBackUp = this.mayAll('manage') || all.some(({ backup }) => backup === true);
    const denied = all.flatMap(({ deny = [] }) => deny);
    this.deniedCommands = denied.length === 0 ? null : new Set(denied);
    this.#allowedCommands = new Set(all.flatMap(({ allow = [] }) => allow));
    const renamed = all.flatMap(({ rename = [] }) => rename);
    this.#commandsByName =
      renamed.length === 0
        ? null
        : new Map<string, string | null>([
            ...renamed.map(([command]) => [command, null] as const),
            ...renamed.map(([command, name]) => [name, command] as const),
          ]);
  }

  /** Gives a Redis command its original name. Returns null if the user has called a renamed command by that name. */
  withOriginalName(args: readonly string[]): readonly string[] | null {
    if (this.#commandsByName === null) return args;
    const name = args[0] ?? '';
    const command =
      name.length > limits.prefixBytesMax ? undefined : this.#commandsByName.get(name.toLowerCase());
    return command === undefined ? args : command === null ? null : args.with(0, command);
  }

  /** Whether a role denies a Redis command, which is named as in its row. A denied container covers its subcommands. */
  denies(command: string): boolean {
    return this.deniedCommands !== null && covers(this.deniedCommands, command);
  }

  /** Whether the user runs a Redis command as an administrator. Check `denies` separately. */
  administers(command: string): boolean {
    return this.mayAll('manage') || covers(this.#allowedCommands, command);
  }

  may(right: PermissionLevel, key: string): boolean {
    const own = lastFrom(this.#ranges[right], key);
    return own !== undefined && (own.end === null || key < own.end);
  }

  /** True if the permission covers every key from `start` to `end` (exclusive, or null for no upper bound). */
  mayRange(right: PermissionLevel, start: string, end: string | null): boolean {
    const own = lastFrom(this.#ranges[right], start);
    return own !== undefined && (own.end === null || (end !== null && end <= own.end));
  }

  /** True if the permission covers all keys, and therefore also resources that are not keys. */
  mayAll(right: PermissionLevel): boolean {
    return this.mayRange(right, '', null);
  }

  /** True if the permission covers at least one key. */
  mayAny(right: PermissionLevel): boolean {
    return this.#ranges[right].length > 0;
  }

  /** True if at least one key with this prefix is readable. */
  mayReadSome(prefix: string): boolean {
    return this.partsOf('read', rangeOf(prefix)).length > 0;
  }

  /** Returns the parts of `range` that the permission covers, as sorted, disjoint ranges. */
  partsOf(right: PermissionLevel, range: KeyRange): readonly KeyRange[] {
    return this.#ranges[right].flatMap(({ start, end }) => {
      const part = {
        start: start > range.start ? start : range.start,
        end: end === null || (range.end !== null && range.end < end) ? range.end : end,
      };
      return part.end === null || part.start < part.end ? [part] : [];
    });
  }
}

function covers(names: ReadonlySet<string>, command: string): boolean {
  const bar = command.indexOf('|');
  return names.has(command) || (bar !== -1 && names.has(command.slice(0, bar)));
}

/** Redis's words for a denied command, without the error code. */
export const commandDenial = (user: string, command: string): string =>
  `User ${user} has no permissions to run the '${command}' command`;

export const ALL_PERMISSIONS = new Permissions([{ read: [], write: [], manage: [''] }]);
export const NO_PERMISSIONS = new Permissions([]);

/** Finds the last of the sorted ranges that starts at or before a key. A user can have one for each of thousands of Redis databases. */
function lastFrom(ranges: readonly KeyRange[], key: string): KeyRange | undefined {
  let low = 0;
  for (let high = ranges.length; low < high;) {
    const middle = (low + high) >>> 1;
    if ((ranges[middle] as KeyRange).start <= key) low = middle + 1;
    else high = middle;
  }
  return low === 0 ? undefined : ranges[low - 1];
}

/** Merges ranges into sorted, disjoint ranges that cover the same keys. */
function joined(ranges: readonly KeyRange[]): KeyRange[] {
  const kept: KeyRange[] = [];
  for (const { start, end } of ranges.toSorted((a, b) => (a.start < b.start ? -1 : 1))) {
    const last = kept.at(-1);
    if (last === undefined || (last.end !== null && last.end < start)) kept.push({ start, end });
    else if (last.end !== null && (end === null || end > last.end)) {
      kept[kept.length - 1] = { start: last.start, end };
    }
  }
  return kept;
}
