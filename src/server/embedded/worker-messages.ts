import type { MessagePort } from 'node:worker_threads';
import { isSystemError, KvraftError, messageOf, type ErrorCode, type Outcome } from '../../common/errors.ts';
import type { ClusterConfig } from '../config/config.ts';
import type { ServerStatus } from '../status/status.ts';

/** The `workerData` of a server thread. */
export interface WorkerSetup {
  readonly config: ClusterConfig;
  readonly serverId: number;
  readonly rebuild: boolean;
  /** Whether the host program has a logger and wants the log lines. */
  readonly logs: boolean;
}

/** Messages from the host program to the worker. */
export type HostMessage =
  | { readonly type: 'status'; readonly id: number }
  /** Opens a connection on which an in-process client speaks the RPC protocol (see port-messages.ts). */
  | { readonly type: 'connect'; readonly port: MessagePort }
  /** The host has read `count` more log lines. */
  | { readonly type: 'logs-read'; readonly count: number }
  | { readonly type: 'stop' };

export type LogLevel = 'debug' | 'info' | 'warn' | 'error';

/** Messages from the worker to the host program. */
export type WorkerMessage =
  | { readonly type: 'started' }
  | { readonly type: 'status'; readonly id: number; readonly status: ServerStatus }
  | { readonly type: 'log'; readonly level: LogLevel; readonly fields: object; readonly message: string }
  /** The server could not start or had a fatal error, and the worker is about to exit. */
  | { readonly type: 'failed'; readonly error: ErrorFields };

/** An error in a form that can be posted between threads. Cloning the error itself would lose its class and fields. */
export interface ErrorFields {
  readonly code: ErrorCode;
  readonly message: string;
  readonly outcome: Outcome;
  readonly retryable: boolean;
}

export function errorFields(error: unknown): ErrorFields {
  if (!(error instanceof KvraftError)) {
    const stack = error instanceof Error && !isSystemError(error) ? error.stack : undefined;
    const detail = stack ?? messageOf(error);
    return { code: 'INTERNAL', message: detail, outcome: 'unknown', retryable: false };
  }
  const { code, message, outcome, retryable } = error;
  return { code, message, outcome, retryable };
}

export const errorOf = ({ code, message, ...options }: ErrorFields): KvraftError =>
  new KvraftError(code, message, options);
