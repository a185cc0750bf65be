/** The addresses in Redis's `bind` directive. */

export const WILDCARDS: Readonly<Record<string, string>> = { '*': '0.0.0.0', '::*': '::' };

/** An address without the dash that makes it optional. */
export const bindName = (address: string): string => address.replace(/^-/, '');
