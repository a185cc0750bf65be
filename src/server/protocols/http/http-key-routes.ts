import { invalid } from '../../../common/errors.ts';
import {
  at,
  consistency,
  fenceHeader,
  lease,
  ttl,
  TTL,
  word,
  bytes,
  isAsked,
  valuesField,
} from './http-fields.ts';
import { historyRoute } from './http-history.ts';
import { limitOf } from './http-key-requests.ts';
import { HttpKeys } from './http-keys.ts';
import { HttpLists, pageKeysMax, type ListQuery } from './http-lists.ts';
import { route, type HttpRoute, type QueryField } from './http-route.ts';
import { flag, list, optional, orNull, record, text, whole } from './http-shapes.ts';
import type { HttpStore } from './http-store.ts';
import { storedFields } from './http-values.ts';

const KEY = '/v1/keys/{key}';

const parameter = {
  about: 'the key, percent-encoded as by encodeURIComponent; slashes need no encoding',
  example: 'greeting',
};

const conditions = {
  'If-Match': 'quoted versions, one of which the key must have, or * to require that the key exists',
  'If-None-Match': '* to require that the key does not exist',
};
const ETag = 'the version of the key, in quotes';
const octets = 'application/octet-stream';

/** The routes that expose keys as HTTP resources. */
export function keyRoutes(options: HttpStore): readonly HttpRoute[] {
  const keys = new HttpKeys(options);
  return [
    route({
      name: 'readKey',
      method: 'GET',
      path: KEY,
      about: 'Returns the value of a key',
      needs: 'read',
      needsCapacity: true,
      parameter,
      query: { consistency, at },
      headers: { 'If-None-Match': 'quoted versions that the client has cached' },
      answers: {
        200: {
          about: 'the value, as it was written',
          type: octets,
          headers: {
            ETag,
            'Kvraft-Collection': 'the type of a Redis collection, which the body then only describes',
            'Kvraft-Ttl': 'the remaining time to live in seconds; absent if the key does not expire',
            'Kvraft-Ttl-Ms': 'the same in milliseconds',
            'Kvraft-Flags': 'the memcached flags; absent if they are 0',
          },
        },
        304: { about: 'the cached version is current', headers: { ETag } },
      },
      answer: (exchange, { parameter: key, query }) => keys.get(key, query, exchange),
    }),
    route({
      name: 'writeKey',
      method: 'PUT',
      path: KEY,
      about: 'Sets the value of a key to the request body',
      needs: 'write',
      needsCapacity: true,
      parameter,
      query: { ttl, lease },
      headers: { ...conditions, ...fenceHeader },
      body: { about: 'the value, as raw bytes' },
      answers: {
        201: { about: 'the key was created', headers: { ETag } },
        204: { about: 'the value was replaced', headers: { ETag } },
      },
      answer: (exchange, { parameter: key, query }) =>
        keys.put(key, { ttlMs: query.ttl, ...query.lease }, exchange),
    }),
    route({
      name: 'deleteKey',
      method: 'DELETE',
      path: KEY,
      about: 'Deletes a key',
      needs: 'write',
      needsCapacity: true,
      parameter,
      query: {},
      headers: { ...conditions, ...fenceHeader },
      answers: { 204: { about: 'the key was deleted' } },
      answer: (exchange, { parameter: key }) => keys.delete(key, exchange),
    }),
    route({
      name: 'changeKey',
      method: 'PATCH',
      path: KEY,
      about: 'Increments a counter, changes the time to live, or swaps the value',
      needs: 'write',
      needsCapacity: true,
      isOperation: true,
      parameter,
      query: {
        op: {
          ...word('the operation', { enum: ['increment', 'touch', 'getset'] }),
          ...{ isRequired: true, example: 'getset' },
        },
        by: word('increment: the amount to add, 1 by default'),
        ttl: word(`the time to live for touch, or for a key that increment creates: ${TTL}, or never`),
      },
      headers: fenceHeader,
      body: { about: 'getset: the new value', isOptional: true },
      answers: {
        200: {
          about: 'the new number (increment), the value (touch) or the previous value (getset)',
          type: octets,
          headers: { ETag },
        },
        204: { about: 'getset: the key did not exist', headers: { ETag } },
      },
      answer: (exchange, { parameter: key }) => keys.operate(key, exchange),
    }),
    historyRoute(options),
    ...listRoutes(options),
  ];
}

const path = '/v1/keys';

const prefix = bytes('the key prefix');
const limit: QueryField<number> = {
  about: 'the maximum number of keys',
  schema: { type: 'integer', minimum: 1, maximum: pageKeysMax },
  read: (text) => limitOf(text, pageKeysMax),
};

const COUNT_MAX = 100_000;
const countMax: QueryField<number | undefined> = {
  about: 'count the keys of each folder, up to this number; with count, stop counting at this number',
  schema: { type: 'integer', minimum: 1, maximum: COUNT_MAX },
  read: (text, name) => (text === undefined ? text : limitOf(text, COUNT_MAX, name)),
};

const only: QueryField<ListQuery['only']> = {
  about: 'return only the folders, or only the keys outside them',
  schema: { enum: ['folders', 'keys'] },
  read(text) {
    if (text === undefined || text === 'folders' || text === 'keys') return text;
    throw invalid(`only must be folders or keys, not ${text}`);
  },
};

function delimitersOf(
  query: Pick<ListQuery, 'only' | 'countMax'> & Record<'delimiter' | 'separators', string>,
): string[] {
  const { delimiter, separators } = query;
  if (delimiter !== '' && separators !== '') throw invalid('use either delimiter or separators, not both');
  if (delimiter !== '') return [delimiter];
  if (separators === '' && (query.only ?? query.countMax) !== undefined)
    throw invalid('only and countMax apply to folders: add delimiter or separators');
  if (/[^!-/:-@[-`{-~]/.test(separators)) throw invalid('separators must be ASCII punctuation, such as /:');
  return [...new Set(separators)];
}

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
      flags: optional(whole(0)),
      ttlMs: optional(orNull(whole(1))),
      ...storedFields,
    }),
    Infinity,
  ),
  folders: optional(list(record({ prefix: text, count: optional(whole(1)) }), Infinity)),
  next: orNull(text),
  version: optional(whole(0)),
  isPartial: optional(flag),
});
const count = record({ count: whole(0) });

/** The routes that list, count and delete keys by prefix. */
function listRoutes(options: HttpStore): readonly HttpRoute[] {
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
        end: word('the key before which the list ends'),
        limit,
        consistency,
        at,
        details: isAsked('include the creation version, number of changes, size, ttl and lease of each key'),
        exact: isAsked(
          'include the memcached flags of each key, its ttl in milliseconds, the version of the store, and whether permissions leave out keys',
        ),
        values: valuesField,
        delimiter: bytes('group keys that contain this delimiter after the prefix into folders'),
        separators: bytes('like delimiter, but each of these punctuation characters ends a folder name'),
        only,
        count: isAsked('return only the number of keys'),
        countMax,
      },
      answers: {
        200: {
          about: 'the keys; more pages follow unless `next` is null',
          json: { anyOf: [page.schema, count.schema] },
        },
      },
      answer(exchange, { query }) {
        const isGrouped = query.delimiter !== '' || query.separators !== '';
        if (query.at !== undefined && (query.count || isGrouped))
          throw invalid('at applies neither to counts nor to folders');
        if (query.end !== undefined && isGrouped) throw invalid('end does not apply to folders');
        if (query.count) lists.count(query, exchange);
        else lists.list({ ...query, delimiters: delimitersOf(query) }, exchange);
      },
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
