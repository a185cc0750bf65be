/** Changes as server-sent events. */
import type { ChangeEvent } from '../../kv/change-event.ts';
import type { RecordView } from '../../kv/records.ts';
import { escapeBytes } from '../../listeners/escaped-bytes.ts';
import { writtenValue, type ValueStyle } from './http-values.ts';

/** Where a stream begins: behind the last event that the client has. */
export interface StreamPlace {
  /** The version of the first change; 0: of the next one that there is. */
  readonly from: number;
  /** What the client might see then; undefined: that does not matter. */
  readonly scope?: number | undefined;
}

/** `scope` belongs to it where the client does not see all changes; else null. */
export const idLine = (version: number, scope: number | null): string =>
  scope === null ? `id: ${version}\n` : `id: ${version}-${scope}\n`;

/** What an id says; null: it is none that a server has given. */
export function placeBehind(id: string): StreamPlace | null {
  const [, version, scope] = /^(\d{1,15})(?:-(\d{1,15}))?$/.exec(id) ?? [];
  if (version === undefined) return null;
  return { from: Number(version) + 1, scope: scope === undefined ? undefined : Number(scope) };
}

/** How a value is written; undefined: not at all. */
export type Writing = ((value: Uint8Array) => object) | undefined;

export const wholeValues = (style: ValueStyle | undefined): Writing =>
  style && ((value) => writtenValue(value, style));

/** What is told of a change, and of what the key had before if the change says that. */
export function dataOf({ version, type, key, record, previous }: ChangeEvent, write: Writing): object {
  const valueOf = (record: RecordView | null): object | undefined =>
    record === null ? undefined : write?.(record.value);
  if (type === 'flush') return { version };
  return {
    key: escapeBytes(key),
    version,
    ...valueOf(record),
    ...(previous !== undefined && {
      previous: previous && { version: previous.version, ...valueOf(previous) },
    }),
  };
}

export const eventText = (change: ChangeEvent, scope: number | null, write: Writing): string =>
  `${idLine(change.version, scope)}event: ${change.type}\ndata: ${JSON.stringify(dataOf(change, write))}\n\n`;
