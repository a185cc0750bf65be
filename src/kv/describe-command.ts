import type { CommandDescription } from '../base/state-machine.ts';
import { decodeCommand } from './commands.ts';
import { isKeyOp } from './ops.ts';

/** Summarizes a command for reports about the request that waited for it. Returns null if the bytes are malformed. */
export function describeCommand(bytes: Uint8Array): CommandDescription | null {
  const command = decodeCommand(bytes);
  if (command === null) return null;
  const [first] = command.command === 'batch' ? command.ops : [];
  if (command.command !== 'batch' || first === undefined) return { operation: command.command };
  const { length } = command.ops;
  return {
    operation: first.op,
    ...(isKeyOp(first) && { key: first.key }),
    ...(length > 1 && { operations: length }),
  };
}
