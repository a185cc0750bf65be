/** What replicas and Sentinels share for their connections to other servers: the TLS options, and the kinds of failure. */
import { resolve } from 'node:path';
import type { ConnectionOptions } from 'node:tls';
import { ReplyError } from '../../api/collections/commands.ts';
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { KeyFiles } from '../../common/tls/key-files.ts';
import { tlsFault } from '../../common/tls/tls-faults.ts';
import type { TlsFiles } from '../../common/tls/tls-files.ts';
import type { Translation } from './translate.ts';

/** The files for outgoing connections. A path is empty if no directive sets it. */
export function outgoingTlsFiles({ directory, tls, replication }: Translation): Required<TlsFiles> {
  const path = (file: string): string => file && resolve(directory, file);
  const { cert, key } = replication.cert === '' ? tls : replication;
  return { ca: path(tls.ca), cert: path(cert), key: path(key || tls.key) };
}

/**
 * Returns a function that gives the options for each new connection. It picks up renewed files, and throws `INVALID_CONFIG` until they
 * have been valid once. As in Redis, the host name is not compared.
 */
export function outgoingTlsOptions(files: TlsFiles, clock: Clock, logger: Logger): () => ConnectionOptions {
  const configured = Object.fromEntries(Object.entries(files).filter(([, file]) => file !== ''));
  let keys: KeyFiles | undefined;
  return () => {
    keys ??= new KeyFiles(configured, clock, logger);
    return { secureContext: keys.current().context, checkServerIdentity: () => undefined };
  };
}

/** Why a request has failed. `reply` is an error reply, whose message starts with its code. */
export interface Failure {
  readonly kind: 'reply' | 'unreachable' | 'reset' | 'closed' | 'tls' | 'other';
  readonly message: string;
}

const KINDS: Readonly<Record<string, Failure['kind']>> = {
  ENOTFOUND: 'unreachable',
  EAI_AGAIN: 'unreachable',
  ECONNREFUSED: 'unreachable',
  EHOSTUNREACH: 'unreachable',
  ENETUNREACH: 'unreachable',
  ETIMEDOUT: 'unreachable',
  ECONNRESET: 'reset',
  EPIPE: 'reset',
  ERR_SOCKET_CLOSED: 'closed',
  EPROTO: 'tls',
};

const TLS_CODE = /^(ERR_SSL|ERR_TLS|CERT)_/;

function kindOf(cause: unknown): Failure['kind'] {
  if (cause instanceof ReplyError) return 'reply';
  const code = String((cause as { readonly code?: unknown } | null)?.code);
  return KINDS[code] ?? (TLS_CODE.test(code) || tlsFault(cause) !== null ? 'tls' : 'other');
}

/** Classifies an error of a `RedisSocket`, and leaves out its advice, which is for `kvraft import`. */
export function failureOf(error: unknown): Failure {
  const cause = error instanceof KvraftError ? (error.cause ?? error) : error;
  return { kind: kindOf(cause), message: messageOf(cause) };
}
