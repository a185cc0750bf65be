import { decodeCommand } from '../../../kv/commands.ts';
import type { Op } from '../../../kv/ops.ts';
import type { Entry } from '../../../raft/types.ts';
import { decodeEntry } from '../../../replica/envelope.ts';

const CHARACTERS_MAX = 24;

/** Returns a short label for a log entry. */
export function entryText(entry: Entry): string {
  if (entry.type === 'conf-change') return 'members';
  const content = decodeEntry(entry.data);
  if (content.kind === 'empty') return 'new leader';
  if (content.kind === 'record') return content.record.record;
  if (content.kind === 'slice') return 'part of a large command';
  const texts = content.proposals.flatMap(({ command }) => commandTexts(command));
  const [first = '', ...more] = texts;
  return more.length === 0 ? first : `${first} +${more.length}`;
}

function commandTexts(bytes: Uint8Array): string[] {
  const command = decodeCommand(bytes);
  if (command === null) return ['?'];
  return command.command === 'batch' ? command.ops.map(opText) : [command.command];
}

function opText(op: Op): string {
  if (!('key' in op)) return op.op;
  if (op.op === 'delete') return shorten(`delete ${op.key}`);
  if (!('value' in op)) return shorten(`${op.op} ${op.key}`);
  const sign = op.op === 'append' ? '+=' : '=';
  return shorten(`${op.key} ${sign} ${textOf(op.value)}`);
}

/** Decodes the start of a value. The lab's clients write only text. */
export const textOf = (value: Uint8Array): string =>
  Buffer.from(value.subarray(0, 4 * CHARACTERS_MAX))
    .toString('utf8')
    .trimEnd();

export const shorten = (text: string): string =>
  text.length <= CHARACTERS_MAX ? text : `${text.slice(0, CHARACTERS_MAX - 1)}…`;
