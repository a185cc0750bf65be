import type { ShownQuota, Grants, RangeGrant } from '../access-change.ts';
import type { SettingSource } from '../settings.ts';

export type { Grants, RangeGrant } from '../access-change.ts';

export interface ShownToken {
  readonly id: string;
  /** The remaining lifetime, at least 1, or 0 if the token does not expire. */
  readonly ttlMs: number;
  /** Marks a token that a login has created. */
  readonly isLogin?: true;
  readonly label?: string | undefined;
  /** A Unix time in milliseconds. Absent if the token was created before cluster version 5. */
  readonly createdAtMs?: number | undefined;
  /** A Unix time in milliseconds. Absent if no use has been recorded. */
  readonly usedAtMs?: number | undefined;
}

/** The fields that the typed client and HTTP show alike. */
export const tokenDetails = ({ label, createdAtMs, usedAtMs }: ShownToken) => ({
  label: label ?? null,
  createdAt: createdAtMs ?? null,
  lastUsedAt: usedAtMs ?? null,
});

/** The eviction of a quota, as the typed client and HTTP show it. */
export const evictionOf = ({ limits: { evict }, eviction }: ShownQuota) =>
  evict && eviction && { policy: evict, ...eviction };

export interface ShownUser {
  readonly name: string;
  readonly roles: readonly string[];
  readonly hasPassword: boolean;
  readonly acceptsAnyPassword?: true;
  readonly isOff?: true;
  readonly tokens: readonly ShownToken[];
}

export interface ShownRole extends Omit<Grants, 'rename'> {
  readonly name: string;
  /** The original names of the commands that the role renames. */
  readonly renamed?: readonly string[];
}

/** The users, roles and quotas that a server reports as JSON. It contains no password or token hashes. */
export interface AccessPage {
  /** True if authentication is enabled. */
  readonly on: boolean;
  /** The client's user name, or null if it is anonymous. */
  readonly user: string | null;
  /** The version of users and roles, on which a change can depend. Only administrators get it. */
  readonly version?: number;
  readonly roles: readonly ShownRole[];
  readonly users: readonly ShownUser[];
  readonly quotas: readonly ShownQuota[];
  /** The replicated settings by name. */
  readonly settings: Readonly<Record<string, number>>;
  /** Where each of `settings` comes from. */
  readonly settingSources: Readonly<Record<string, SettingSource>>;
  /** The memory that the smallest member has for one Redis request. Absent until a member has reported it. */
  readonly requestMemoryBytes?: number;
  /** The addresses of anonymous clients since this server started, with their connection counts. */
  readonly unnamed: readonly (readonly [address: string, connections: number])[];
  /** The cursor for the next page, or null if this page is the last. */
  readonly next: string | null;
}

interface RoleWith<Key> extends Pick<ShownRole, 'name' | 'backup' | 'deny' | 'allow' | 'renamed'> {
  readonly read: readonly Key[];
  readonly write: readonly Key[];
  readonly manage: readonly Key[];
  readonly ranges?: readonly (Pick<RangeGrant, 'right'> & {
    readonly start: Key;
    readonly end: Key | null;
  })[];
  readonly rules?: readonly Key[];
}

/** Copies a role with another representation of its prefixes, bounds and rules. */
export function convertRole<From, To>(role: RoleWith<From>, convert: (key: From) => To): RoleWith<To> {
  const { name, read, write, manage, ranges, backup, deny, allow, rules, renamed } = role;
  return {
    name,
    read: read.map(convert),
    write: write.map(convert),
    manage: manage.map(convert),
    ...(ranges && {
      ranges: ranges.map(({ right, start, end }) => ({
        right,
        start: convert(start),
        end: end === null ? null : convert(end),
      })),
    }),
    ...(backup && { backup }),
    ...(deny && { deny }),
    ...(allow && { allow }),
    ...(rules && { rules: rules.map(convert) }),
    ...(renamed && { renamed }),
  };
}
