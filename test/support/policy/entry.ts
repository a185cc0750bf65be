/** The vocabulary of the policy tests: an entry is one route, method, request or command of a protocol. */

/** From the least to the most privileged. `some` is a permission on any key; `read` and `write` are on the key of the request. */
export const ranks = ['nothing', 'login', 'some', 'read', 'write', 'admin'] as const;
export type Rank = (typeof ranks)[number];

/** `quota` is for protocols that have one error for both `rate` and `storage`. `other` is any error that is not from the policy. */
export type Verdict =
  | 'ok'
  | 'unauthenticated'
  | 'denied'
  | 'rate'
  | 'storage'
  | 'quota'
  | 'too-large'
  | 'other';

export interface Reply {
  readonly verdict: Verdict;
  /** The whole reply, with keys and values as plain text. */
  readonly text: string;
}

export interface Credentials {
  readonly user: string;
  /** A password or a token. */
  readonly secret: string;
}

/** The key, lease and user that a request refers to. */
export interface Fixture {
  /** The key is the only one with this prefix, which ends with a slash. */
  readonly prefix: string;
  readonly key: string;
  readonly version: number;
  /** The lease that the key is attached to, if the entry has the trait `lease`. */
  readonly lease: number;
  /** The value to write. */
  readonly value: string;
  /** The name of a user and of its role, which can read `prefix`. They exist for administrative entries. */
  readonly scratch: string;
  /** Valid credentials, for entries that log in. */
  readonly login: Credentials;
}

/** The value of a fixture's key. It is a number, so that it can be incremented. */
export const STORED = '7654321';
/** An increment that makes the stored number longer. */
export const DELTA = 90_000_000;

export type Trait =
  /** Accesses the key, and is therefore counted against rate quotas and audited. */
  | 'key'
  /** Lists keys without naming one. It is counted against rate quotas. */
  | 'scans'
  /** Leaves out the keys that the user cannot read. */
  | 'filtered'
  /** The reply contains the stored value. */
  | 'shows-value'
  /** The reply contains the key. */
  | 'shows-key'
  /** Stores the fixture's value under the key. */
  | 'stores'
  /** Needs more storage than before. */
  | 'grows'
  /** The key must not exist beforehand. */
  | 'absent'
  | 'lease'
  /** The reply contains cluster totals or times. */
  | 'totals'
  /** Affects other requests if it is allowed. */
  | 'alone'
  /** Needs an administrator or the backup permission. */
  | 'backup'
  /** Needs an administrator, but only reads, or is a step of an audited request. */
  | 'unaudited';

export interface Entry<Connection> {
  readonly needs: Rank;
  readonly traits: readonly Trait[];
  readonly send: (connection: Connection, fixture: Fixture) => Promise<Reply>;
  /** For a request that cannot succeed on this cluster: the error that shows that it passed the policy. */
  readonly passes?: RegExp;
}

export const entry = <Connection>(
  needs: Rank,
  traits: readonly Trait[],
  send: Entry<Connection>['send'],
  passes?: RegExp,
): Entry<Connection> => ({ needs, traits, send, ...(passes && { passes }) });

export const READS: readonly Trait[] = ['key', 'shows-value'];
export const LISTS: readonly Trait[] = ['key', 'filtered', 'shows-key'];
export const STORES: readonly Trait[] = ['key', 'stores', 'grows'];

export interface Ports {
  readonly ClientPort: number;
  readonly HttpPort: number;
  readonly EtcdPort: number;
  readonly MemcachedPort: number;
  readonly RedisPort: number;
}

export interface Protocol<Connection extends Disposable = Disposable> {
  readonly name: string;
  /** The name in the audit log and in docs/security.md. */
  readonly family: 'http' | 'etcd' | 'rpc' | 'text' | 'memcached' | 'redis';
  /** The prefix of all keys that the protocol can name. */
  readonly keyPrefix?: string;
  /** The entries by name. A variant of an entry has its name, a comma and a description. */
  readonly entries: Readonly<Record<string, Entry<Connection>>>;
  /** Resolves once the server has accepted the credentials on this connection. */
  connect(ports: Ports, credentials: Credentials | null): Promise<Connection>;
}

/** Removes from a reply of `kvraft du` what depends on the time, including the ranking by recent growth, so that the rest can be compared exactly. */
export const withoutTimes = ({ verdict, text }: Reply): Reply => ({
  verdict,
  text: text.replaceAll(
    /"(at|growthMs|recentMs|recentGrowthBytes)\\?":-?\d+|"growing\\?":\[.*?\],\\?"history/g,
    '"$1"',
  ),
});

export const baseName = (name: string): string => name.split(',')[0] ?? name;

/** JSON with bytes as text. */
export const show = (value: unknown): string =>
  JSON.stringify(value, function (this: Record<string, unknown>, name, shown: unknown) {
    const raw = this[name];
    if (raw instanceof Uint8Array) return Buffer.from(raw).toString('latin1');
    return typeof raw === 'bigint' ? String(raw) : shown;
  });

const verdicts: Readonly<Record<string, Verdict>> = {
  UNAUTHENTICATED: 'unauthenticated',
  PERMISSION_DENIED: 'denied',
  TOO_LARGE: 'too-large',
};

/** The verdict for an error, in protocols that report kvraft's own error codes. */
export const verdictOf = (code: string, isRetryable: boolean): Verdict =>
  code === 'QUOTA_EXCEEDED' ? (isRetryable ? 'rate' : 'storage') : (verdicts[code] ?? 'other');
