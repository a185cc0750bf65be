/** The dialects of the text protocol, as named in the configuration. */
export type TextDialectName = 'kvraft' | 'raft-golang' | 'redirect' | 'redirect-legacy';

/** The server that a redirect names. */
export interface RedirectTarget {
  /** The server's configured id. */
  readonly id: number;
  readonly host: string;
  readonly port: number;
}

/** The differences between the stores whose clients the text protocol serves. */
export interface TextDialect {
  readonly name: TextDialectName;
  /** Formats the redirect with which a follower names the leader. Null if followers forward requests instead. */
  readonly redirect: ((leader: RedirectTarget) => string) | null;
  /** Whether `set` always writes, or only creates a key that does not exist. */
  readonly setWhen: 'always' | 'absent';
  /** The error lines. */
  readonly malformed: string;
  readonly notFound: string;
  readonly versionMismatch: string;
  readonly internal: string;
  /** The error for an unauthenticated client or a denied request. */
  readonly refused: string;
  /** The error for an exceeded quota. */
  readonly pastQuota: string;
}

const errors = {
  malformed: 'ERR_CMD_ERR',
  notFound: 'ERR_NOT_FOUND',
  versionMismatch: 'ERR_VERSION',
  internal: 'ERR_INTERNAL',
  refused: 'ERR_AUTH',
  pastQuota: 'ERR_QUOTA',
} as const;

const redirectById = ({ id }: RedirectTarget): string => `REDIRECT ${id}`;
const redirectByAddress = ({ host, port }: RedirectTarget): string => `ERR_REDIRECT ${host} ${port}`;

export const textDialects: Readonly<Record<TextDialectName, TextDialect>> = {
  kvraft: { name: 'kvraft', redirect: null, setWhen: 'always', ...errors },
  'raft-golang': { name: 'raft-golang', redirect: redirectById, setWhen: 'absent', ...errors },
  redirect: { name: 'redirect', redirect: redirectByAddress, setWhen: 'always', ...errors },
  'redirect-legacy': {
    name: 'redirect-legacy',
    redirect: redirectByAddress,
    setWhen: 'always',
    ...errors,
    malformed: 'ERRCMDERR',
    notFound: 'ERRNOTFOUND',
  },
};

/** True if redirects give the leader's host and port, so that clients need no server list. */
export const redirectsByAddress = ({ redirect }: TextDialect): boolean => redirect === redirectByAddress;

export const textDialectNames = Object.keys(textDialects) as readonly TextDialectName[];
