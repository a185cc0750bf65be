/** The addresses in Redis's `bind` directive. */
import { protectedModeText } from '../service/access/protected-mode.ts';

export const WILDCARDS: Readonly<Record<string, string>> = { '*': '0.0.0.0', '::*': '::' };

/** An address without the dash that makes it optional. */
export const bindName = (address: string): string => address.replace(/^-/, '');

export const PROTECTED_TEXT = protectedModeText(
  'Restart it with --requirepass <password>',
  'with --protected-mode no or KVRAFT_PROTECTED_MODE=false',
);

/** The reply to a remote client in protected mode. */
export const PROTECTED = Buffer.from(`-DENIED ${PROTECTED_TEXT}\r\n`);
