/**
 * The operations of `PATCH` with `?op=`. They do not use `POST`, because any web page can make a browser send
 * a `POST` to any server that the browser can reach.
 */
import { countOp } from '../../../api/counting.ts';
import { invalid } from '../../../common/errors.ts';
import type { HttpExchange } from './http-exchange.ts';
import { changeOf, queryFields, ttlMsOf } from './http-key-requests.ts';
import type { WriteOp } from '../../service/kv-service.ts';

const fieldNames = ['by', 'ttl'] as const;
type FieldName = (typeof fieldNames)[number];

interface Operation {
  /** The query parameters allowed in addition to `op`. */
  readonly fields: readonly FieldName[];
  /** Returns the operation, or a function that builds it from the request body. Throws `INVALID_ARGUMENT`. */
  make(
    key: string,
    fields: { readonly [Name in FieldName]?: string },
  ): WriteOp | ((value: Uint8Array) => WriteOp);
}

const operations: Readonly<Record<string, Operation>> = {
  increment: {
    fields: ['by', 'ttl'],
    make: (key, { by, ttl }) => countOp(key, changeOf(by), ttlMsOf(ttl)),
  },
  touch: {
    fields: ['ttl'],
    make(key, { ttl }) {
      if (ttl === undefined)
        throw invalid('touch requires a ttl: the seconds until the key expires, or never');
      return { op: 'touch', key, ttlMs: ttlMsOf(ttl) };
    },
  },
  getset: {
    fields: [],
    make: (key) => (value) => ({ op: 'getset', key, value }),
  },
};

/** Calls back with the requested operation once the request is complete. Throws `INVALID_ARGUMENT`. */
export function receiveOperation(
  key: string,
  exchange: HttpExchange,
  valueBytesMax: number,
  done: (op: WriteOp) => void,
): void {
  const { headers, query } = exchange;
  const { op: name = '' } = queryFields(query, 'op', 'key', ...fieldNames);
  const operation = Object.hasOwn(operations, name) ? operations[name] : undefined;
  if (operation === undefined)
    throw invalid(`op must be one of ${Object.keys(operations).join(', ')}, not ${name}`);
  if (headers['if-match'] !== undefined || headers['if-none-match'] !== undefined)
    throw invalid('If-Match and If-None-Match are not supported with PATCH: use PUT or DELETE');
  const made = operation.make(key, queryFields(query, 'op', 'key', ...operation.fields));
  if (typeof made === 'function') {
    if (exchange.bringsWholeValue()) exchange.receive(valueBytesMax, (value) => done(made(value)));
  } else if (exchange.hasBody) {
    throw invalid(`${name} does not accept a body`);
  } else {
    done(made);
  }
}
