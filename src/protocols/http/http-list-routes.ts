import { bytes, consistency, isAsked, valuesField } from './http-fields.ts';
import type { HttpStore } from './http-store.ts';
import { invalid, limitOf } from './http-key-requests.ts';
import { HttpLists, pageKeysMax } from './http-lists.ts';
import { route, type HttpRoute, type QueryField } from './http-route.ts';
import { list, optional, orNull, record, text, whole } from './http-shapes.ts';
import { valueFields } from './http-values.ts';

const path = '/v1/keys';

const prefix = bytes('the key prefix');
const limit: QueryField<number> = {
  about: 'the maximum number of keys',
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

/** The routes that list, count and delete keys by prefix. */
export function listRoutes(options: HttpStore): readonly HttpRoute[] {
  const lists = new HttpLists(options);
  return [
    route({
      name: 'listKeys',
      method: 'GET',
      path,
      about: 'Returns a consistent page of keys in sorted order, or the number of keys',
      needs: 'read',
      needsCapacity: true,
      query: {
        prefix,
        start: bytes('the first key, or `next` from the previous page'),
        limit,
        consistency,
        details: isAsked('include the creation version, number of changes, size, ttl and lease of each key'),
        values: valuesField,
        delimiter: bytes('group keys that contain this delimiter after the prefix into folders'),
        count: isAsked('return only the number of keys'),
      },
      answers: {
        200: {
          about: 'the keys; more pages follow unless `next` is null',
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
      about: 'Deletes all keys with a prefix; the deletion is not atomic',
      needs: 'write',
      needsCapacity: true,
      query: {
        prefix: {
          ...prefix,
          ...{ isRequired: true, example: 'jobs/' },
          read(text) {
            if (text !== undefined) return text;
            throw invalid('prefix is required; use an empty prefix to delete all keys');
          },
        },
      },
      answers: { 200: { about: 'the number of keys deleted', json: record({ deleted: whole(0) }).schema } },
      answer: (exchange, { query }) => lists.deleteAll(query.prefix, exchange),
    }),
  ];
}
