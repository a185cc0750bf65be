/**
 * The name that a client gives itself, so that operators can identify it. It is never verified. Names are limited
 * to printable ASCII, which every protocol can carry and which is safe to print.
 */
import { limits } from './limits.ts';

export const CLIENT_NAME_RULE: string = `1 to ${limits.clientNameCharsMax} printable ASCII characters`;

export const isClientName = (value: unknown): value is string =>
  typeof value === 'string' && value.length <= limits.clientNameCharsMax && /^[ -~]+$/.test(value);

/** Converts text to a valid name, or to an empty string, for protocols whose own rules allow more. */
export const asClientName = (text: string): string =>
  text.slice(0, limits.clientNameCharsMax).replaceAll(/[^ -~]/g, '?');
