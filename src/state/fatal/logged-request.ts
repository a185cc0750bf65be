import type { BatchCommand, Op } from '../../api/ops.ts';
import { bytesOf } from '../../base/byte-strings.ts';
import { escapeControls, lineText } from '../../base/escape.ts';
import type { CommandPart, LoggedRequest } from '../../common/fatal-request.ts';
import type { AccessView } from '../access/access.ts';
import type { Command } from '../commands.ts';
import { summarize } from '../machine/describe.ts';

const TEXT_BYTES_MAX = 256;

/** Shortens and escapes text from a client, so that it stays on one line and inside its quotes. */
export function printable(bytes: Uint8Array): string {
  const text = escapeControls(lineText(bytes.subarray(0, TEXT_BYTES_MAX))).replaceAll('"', '\\"');
  return bytes.length > TEXT_BYTES_MAX ? `${text}…` : text;
}

/** A command in the log. `at` is the start of its requests' positions, and `command` is null if it cannot be decoded. */
export interface LoggedCommand {
  readonly at: string;
  readonly command: Command | null;
}

/** The operations that a part of a batch consists of. */
export const opsOf = ({ ops }: BatchCommand, part: CommandPart): readonly Op[] =>
  typeof part === 'number' ? ops.slice(part - 1, part) : ops;

/** Several operations are named after the first. */
export function nameRequest(
  { at, command }: LoggedCommand,
  part: CommandPart,
  access: AccessView,
): LoggedRequest {
  const position = `${at}${part}`;
  if (command?.command !== 'batch') return { position, command: command?.command ?? 'unknown command' };
  const ops = opsOf(command, part);
  const [op] = ops;
  if (op === undefined) return { position, command: 'empty batch' };
  const { operation, key, script } = summarize(op);
  const user = userOf(op, command, access);
  return {
    position,
    command: printable(bytesOf(operation)) + (ops.length > 1 ? ` and ${ops.length - 1} more` : ''),
    ...(key !== undefined && { key: printable(bytesOf(key)) }),
    ...(script !== undefined && { script }),
    ...(user !== '' && { user: printable(Buffer.from(user)) }),
  };
}

export function userOf(op: Op, batch: BatchCommand, { users }: AccessView): string {
  if (op.op === 'redis') return op.request?.origin?.user ?? '';
  for (const [name, { id }] of users) if (id === batch.access?.user) return name;
  return '';
}
