import { invalid } from '../../../common/errors.ts';
import { escapeBytes } from '../../listeners/escaped-bytes.ts';
import type { KeyChange } from '../../../state/past/key-changes.ts';
import type { RecordView } from '../../../state/format/records.ts';
import { consistency, valuesField } from './http-fields.ts';
import { checkKey } from './http-keys.ts';
import { limitOf } from './http-key-requests.ts';
import { route, type HttpRoute, type QueryField } from './http-route.ts';
import { list, optional, oneOf, orNull, record, text, whole } from './http-shapes.ts';
import { storedFields, writtenValue, type ValueStyle } from './http-values.ts';
import { read, type HttpStore } from './http-store.ts';

const changesMax = 100;
/** The approximate limit on value bytes per response. At least one change is always returned. */
const answerBytesMax = 1_024 * 1_024;

const limit: QueryField<number> = {
  about: 'the maximum number of changes',
  schema: { type: 'integer', minimum: 1, maximum: changesMax },
  read: (text) => limitOf(text, changesMax),
};

const before: QueryField<number> = {
  about: 'only changes before this version',
  schema: { type: 'integer', minimum: 1 },
  read(text) {
    if (text === undefined) return Infinity;
    if (/^[1-9]\d{0,14}$/.test(text)) return Number(text);
    throw invalid(`before must be a version, not ${text}`);
  },
};

const answer = record({
  key: text,
  changes: list(
    record({
      type: oneOf('put', 'delete', 'expire'),
      version: whole(1),
      ago: whole(0),
      ...storedFields,
      previous: orNull(record({ version: whole(1), ...storedFields })),
    }),
    Infinity,
  ),
  next: optional(whole(1)),
});

/** The route for a key's change history. */
export const historyRoute = (store: HttpStore): HttpRoute =>
  route({
    name: 'readHistory',
    method: 'GET',
    path: '/v1/history/{key}',
    about: 'Returns the retained changes to a key, newest first',
    needs: 'read',
    needsCapacity: true,
    parameter: { about: 'the key, as in /v1/keys/{key}', example: 'greeting' },
    query: { limit, before, values: valuesField, consistency },
    answers: {
      200: {
        about:
          'each change with its version, its age in milliseconds and the previous record; ' +
          'if there may be older changes, pass next as before to get them',
        json: answer.schema,
      },
    },
    answer(exchange, { parameter: key, query: { limit, before, values, consistency: isStale } }) {
      checkKey(key);
      read(store, exchange, isStale, (view) => {
        const found = view.history(key, before, limit);
        const changes = fitting(found);
        const isWhole = changes.length === found.length && found.length < limit;
        exchange.answerJson({
          key: escapeBytes(key),
          changes: changes.map((change) => formatChange(change, values, view.stampMs)),
          ...(!isWhole && { next: changes.at(-1)?.version }),
        });
      });
    },
  });

function fitting(changes: readonly KeyChange[]): readonly KeyChange[] {
  let bytes = 0;
  const end = changes.findIndex(({ record, previous }, at) => {
    bytes += (record?.value.length ?? 0) + (previous?.value.length ?? 0);
    return at > 0 && bytes > answerBytesMax;
  });
  return end === -1 ? changes : changes.slice(0, end);
}

function formatChange(
  { type, version, stampMs: madeAtMs, record, previous }: KeyChange,
  values: ValueStyle | undefined,
  stampMs: number,
): object {
  const valueOf = ({ value, collection }: RecordView): object => ({
    ...(values !== undefined && writtenValue(value, values)),
    collection,
  });
  return {
    ...{ type, version, ago: Math.max(0, Math.round(stampMs - madeAtMs)) },
    ...(record !== null && valueOf(record)),
    previous: previous && { version: previous.version, ...valueOf(previous) },
  };
}
