import { bytes, consistency, isAsked, valuesField } from './http-fields.ts';
import type { HttpStore } from './http-store.ts';
import { invalid, limitOf } from './http-key-requests.ts';
import { HttpLists, pageKeysMax } from './http-lists.ts';
import { route, type HttpRoute, type QueryField } from './http-route.ts';
import { list, optional, orNull, record, text, whole } from './http-shapes.ts';
import { valueFields } from './http-values.ts';

const path = '/v1/keys';

const prefix = bytes('what the keys begin with');
const limit: QueryField<number> = {
  about: 'how many keys at most',
  schema: { type: 'integer', minimum: 1, maximum: pageKeysMax },
  read: (text) => limitOf(text, pageKeysMax),
};

const page = record({
  keys: list(
    record({
      key: text,
      version: whole(1),
      created: optional(whole(1)),
      changes: optional(whole(1)),
      bytes: optional(whole(0)),
      ttl: optional(orNull(whole(1))),
      lease: optional(orNull(whole(1))),
      ...valueFields,
    }),
    Infinity,
  ),
  folders: optional(list(record({ prefix: text }), Infinity)),
  next: orNull(text),
});
const count = record({ count: whole(0) });

/** What is asked of all keys that begin so. */
export function listRoutes(options: HttpStore): readonly HttpRoute[] {
  const lists = new HttpLists(options);
  return [
    route({
      name: 'listKeys',
      method: 'GET',
      path,
      about: 'A page of the keys, in order, as they are at one moment; or their number',
      needs: 'read',
      needsRoom: true,
      query: {
        prefix,
        start: bytes('the first key, or the `next` of the page before'),
        limit,
        consistency,
        details: isAsked('with when each key was made, how often it was changed, and what it takes'),
        values: valuesField,
        delimiter: bytes('keys that have it behind the prefix are told as one folder'),
        count: isAsked('only how many there are'),
      },
      answers: {
        200: {
          about: 'the keys; there are more as long as `next` is not null',
          json: { anyOf: [page.schema, count.schema] },
        },
      },
      answer: (exchange, { query }) =>
        query.count ? lists.count(query, exchange) : lists.list(query, exchange),
    }),
    route({
      name: 'deleteKeys',
      method: 'DELETE',
      path,
      about: 'Deletes all keys that begin so, one after the other',
      needs: 'write',
      needsRoom: true,
      query: {
        prefix: {
          ...prefix,
          ...{ isRequired: true, example: 'jobs/' },
          read(text) {
            if (text !== undefined) return text;
            throw invalid(
              'prefix says what the keys begin with that are deleted; an empty one is for all keys',
            );
          },
        },
      },
      answers: { 200: { about: 'how many there were', json: record({ deleted: whole(0) }).schema } },
      answer: (exchange, { query }) => lists.deleteAll(query.prefix, exchange),
    }),
  ];
}
