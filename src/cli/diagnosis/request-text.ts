/** How `top` and `slow-requests` print the key and the client of a request. */
import type { SlowSubject } from '../../api/http/top.ts';
import { bytesOf } from '../../base/byte-strings.ts';
import { lineText } from '../../base/escape.ts';

/** The key has one character per byte. */
export function keyText({
  key,
  database,
}: {
  readonly key: string;
  readonly database?: number | undefined;
}): string {
  const text = lineText(bytesOf(key));
  return database === undefined ? text : `[db ${database}] ${text}`.trimEnd();
}

export function clientText({
  name,
  user,
  protocol = '',
  address = '',
}: NonNullable<SlowSubject['client']>): string {
  const details = [user && `user ${user}`, `${protocol} ${address}`.trim()].filter(Boolean).join(', ');
  return lineText(Buffer.from(name === '' || details === '' ? name + details : `${name} (${details})`));
}
