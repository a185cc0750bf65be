/** The addresses in Redis's `bind` directive. */

export const WILDCARDS: Readonly<Record<string, string>> = { '*': '0.0.0.0', '::*': '::' };

/** An address without the dash that makes it optional. */
export const bindName = (address: string): string => address.replace(/^-/, '');

/** The reply to a remote client in protected mode. */
export const PROTECTED = Buffer.from(
  '-DENIED kvraft is running in protected mode and has no password, so it accepts only local clients. ' +
    'Restart it with --requirepass <password>, or on a trusted network with --protected-mode no.\r\n',
);
