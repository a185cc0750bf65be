/** Names operations and Redis requests for operators, without their values. */
import { isKeyOp, type Op } from '../../api/ops.ts';
import type { RedisRequest } from '../../api/redis/request.ts';
import type { OpResult } from '../../api/replies.ts';
import { touchedBy, type TransactionResult } from '../../api/transaction.ts';
import type { CommandDescription } from '../../common/state-machine.ts';
import { decodeCommand } from '../commands.ts';
import { keysOf } from '../redis/command.ts';
import { isOneKey } from '../redis/key-spec.ts';
import { sha1Of } from '../redis/lua/script-store.ts';
import { namedKeys, rowOf } from '../redis/table.ts';

/** Clients of other protocols encode their own Redis requests, and can send any name. */
const NAME_BYTES_MAX = 64;

/** The command and the key have one character per byte. */
export interface Described {
  readonly command: string;
  /** The first key, as the store names it. */
  readonly key?: string | undefined;
}

/** The keys that an operation names. Of a range, this is the first key. */
export function* keysOfOp(op: Op): Generator<string, undefined> {
  if (isKeyOp(op)) yield op.key;
  else if (op.op === 'redis' && op.request !== null) {
    for (const { key, isPrefix } of namedKeys(op.request)) if (isPrefix !== true) yield key;
  } else if (op.op === 'transaction' && op.transaction !== null)
    for (const { range } of touchedBy(op.transaction)) yield range.start;
  return undefined;
}

/** The number of keys that the read-only commands of a request name. */
export function keysReadBy({ commands }: RedisRequest): number {
  let count = 0;
  for (const args of commands) {
    const row = rowOf(args);
    if (row?.access === 'read') count += isOneKey(row.keys) ? 1 : keysOf(row, args).length;
  }
  return count;
}

/** The number of keys that an operation of the log has read for its client. */
export function keysReadIn(op: Op, { outcome }: OpResult): number {
  if (op.op === 'redis') return op.request === null ? 0 : keysReadBy(op.request);
  return outcome === undefined ? Number(op.op === 'visit') : keysFoundBy(outcome);
}

function keysFoundBy({ results }: TransactionResult): number {
  let count = 0;
  for (const result of results) {
    if (result.step === 'get') count += Math.max(1, result.found.length);
    else if (result.step === 'transaction') count += keysFoundBy(result);
  }
  return count;
}

export function describeOp(op: Op): Described {
  if (op.op === 'redis' && op.request !== null) return describeRedis(op.request);
  return { command: op.op, key: keysOfOp(op).next().value };
}

/** Describes a request by its first command and its first key. */
export function describeRedis(request: RedisRequest): Described {
  const args = request.commands[0] ?? [];
  const name = rowOf(args)?.name ?? args[0]?.slice(0, NAME_BYTES_MAX).toLowerCase() ?? '';
  const [first] = namedKeys(request);
  return { command: request.commands.length > 1 ? `multi ${name}` : name, key: first?.key };
}

/** The SHA-1 of the first script that an operation runs. */
export function scriptOf(op: Op): string | undefined {
  if (op.op !== 'redis') return undefined;
  for (const args of op.request?.commands ?? []) {
    const [script, given = ''] = [rowOf(args)?.script, args[1]];
    if (script?.hasText === true) return sha1Of(given);
    if (script !== undefined) return /^[\da-f]{40}$/i.test(given) ? given.toLowerCase() : undefined;
  }
  return undefined;
}

/** Describes an operation for a trace. */
export function summarize(op: Op): CommandDescription {
  const { command, key } = describeOp(op);
  const script = scriptOf(op);
  return {
    operation: command,
    ...(key !== undefined && { key }),
    ...(op.op === 'redis' && { isRedis: true }),
    ...(script !== undefined && { script }),
  };
}

/** Describes an encoded command. A batch is named after its operation at the index `at`. */
export function describeCommand(bytes: Uint8Array, at = 0): CommandDescription | null {
  const command = decodeCommand(bytes);
  if (command === null) return null;
  const ops = command.command === 'batch' ? command.ops : [];
  const op = ops[at];
  if (op === undefined) return { operation: command.command };
  return { ...summarize(op), ...(ops.length > 1 && { operations: ops.length }) };
}
