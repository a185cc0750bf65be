import { KvraftError } from '../../common/errors.ts';
import { foreignFormat, STATE_FORMAT } from './position-record.ts';

/**
 * The file that names the current state in its directory. It is replaced by a rename, so it is never partly written.
 */
export const POINTER = 'CURRENT';

/** A pointer file has two lines: the file type with the format number, and the name of the state. */
export const pointerText = (name: string): string => `kvraft-state ${STATE_FORMAT}\n${name}\n`;

/** Returns the state name in a pointer file. Throws `STORE_DAMAGED` if the file is malformed or has another format. */
export function parsePointer(bytes: Uint8Array, where: string): string {
  const match = /^kvraft-state (\d{1,9})\n(.*)$/s.exec(Buffer.from(bytes).toString('latin1'));
  if (match === null) throw new KvraftError('STORE_DAMAGED', `${where} is not a kvraft state pointer`);
  const format = match[1] ?? '';
  if (Number(format) !== STATE_FORMAT) throw foreignFormat(where, format);
  const name = /^(state-\d{1,15})\n$/.exec(match[2] ?? '')?.[1];
  if (name === undefined) throw new KvraftError('STORE_DAMAGED', `${where} does not name a state`);
  return name;
}
