/** Sends Redis commands through the typed client's connection, and compares collections. */
import { createHash } from 'node:crypto';
import { textOf } from '../base/byte-strings.ts';
import {
  parseAnswer,
  ReplyError,
  type RedisReply,
  type Commands,
  type Send,
} from '../api/collections/commands.ts';
import { digestWith, type Hash } from '../api/collections/digest.ts';
import type { Row, Source } from '../api/collections/read.ts';
import { KvraftError } from '../common/errors.ts';
import type { Client, Fence } from './index.ts';
import { KvClient } from './kv-client.ts';
import { Sender } from './sender.ts';
import { parseReply } from '../api/rpc/rpc-replies.ts';

export interface RedisAccess {
  /** Runs any data commands as one block, exactly once. Read-only ones do not go through the log. */
  readonly send: Send;
  /** For copying data, whose values can exceed the configured limit. */
  readonly write: Send;
}

/** An interrupted command must end soon, even if the cluster does not answer. */
const CLEANUP_MS_MAX = 2_000;

interface RedisTerms {
  /** The earlier version that reads see. */
  readonly at?: number;
  readonly fence?: Fence;
  /** Replaces the client's timeout. */
  readonly timeout?: number;
}

export function redisOf(client: Client, signal: AbortSignal, { at, ...terms }: RedisTerms = {}): RedisAccess {
  const sender = new Sender(KvClient.partsOf(client));
  const options = { signal, ...terms };
  const requestOf = (database: number, commands: Commands) =>
    ({ database, resp: 2, commands, watched: [], at }) as const;
  const writeWith =
    (sender: Sender): Send =>
    async (database, commands, purpose) => {
      const op = { op: 'redis', request: requestOf(database, commands) } as const;
      const outlasts = purpose === 'cleanup' && signal.aborted;
      const { value } = await sender.write(op, outlasts ? { ...terms, timeout: CLEANUP_MS_MAX } : options);
      return answersOf(value as Uint8Array);
    };
  const send: Send = async (database, commands) => {
    const request = { type: 'redis', request: requestOf(database, commands) } as const;
    const reply = await sender.ask(request, parseReply.redis, options);
    return reply === null ? writeWith(sender)(database, commands) : answersOf(reply);
  };
  return { send, write: writeWith(new Sender(KvClient.partsOf(KvClient.bringingBack(client)))) };
}

function answersOf(reply: Uint8Array): readonly RedisReply[] {
  const answers = parseAnswer(textOf(reply));
  if (answers instanceof ReplyError) throw answers;
  return answers as readonly RedisReply[];
}

export const createSha256 = (): Hash => createHash('sha256');

/** See `digestWith`. */
export const digestOf = (source: Source, normalize?: (row: Row) => Row | null): Promise<string> =>
  digestWith(createSha256, source, normalize);

/** The error for a command that needs the value of a key. */
export const wrongType = (key: string, type: string, consequence: string): KvraftError =>
  new KvraftError('WRONG_TYPE', `${JSON.stringify(key)} is a Redis ${type}: ${consequence}`);
