/** Formats changes as server-sent events. */
import type { ChangeEvent } from '../../../state/format/change-event.ts';
import type { RecordView } from '../../../state/format/records.ts';
import { escapeBytes } from '../../listeners/escaped-bytes.ts';
import type { ReadScope } from '../../service/watch/read-scope.ts';
import { writtenValue, type ValueStyle } from './http-values.ts';
import { jsonParts, type TextPart } from './large-json.ts';

/** The id includes the read scope unless the client can read all watched keys. */
export const idLine = (version: number, scope?: ReadScope): string =>
  scope === undefined || scope.isWhole ? `id: ${version}\n` : `id: ${version}-${scope.number}\n`;

/** Where a stream resumes after the event with this id; null if the id is malformed. */
export function positionAfter(
  id: string,
): { readonly from: number; readonly scope: number | undefined } | null {
  const [, version, scope] = /^(\d{1,15})(?:-(\d{1,15}))?$/.exec(id) ?? [];
  if (version === undefined) return null;
  return { from: Number(version) + 1, scope: scope === undefined ? undefined : Number(scope) };
}

/** Formats a value. If undefined, values are omitted. */
export type Writing = ((value: Uint8Array) => object) | undefined;

export const wholeValues = (style: ValueStyle | undefined): Writing =>
  style && ((value) => writtenValue(value, style));

/** The data of an event, with the previous record if the change has one. */
export function dataOf({ version, type, key, record, previous }: ChangeEvent, write: Writing): object {
  const valueOf = (record: RecordView | null): object | undefined =>
    record === null ? undefined : { ...write?.(record.value), collection: record.collection };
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

export const eventText = (change: ChangeEvent, scope: ReadScope, write: Writing): TextPart[] => [
  `${idLine(change.version, scope)}event: ${change.type}\ndata: `,
  ...jsonParts(dataOf(change, write)),
  '\n\n',
];
