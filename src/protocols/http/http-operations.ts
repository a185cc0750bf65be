/**
 * What a `PATCH` with `?op=` does to a key. It is no `POST`: any web page may have its reader's browser send one, to whatever server the
 * browser can reach.
 */
import { countOp } from '../../kv/counting.ts';
import type { HttpExchange } from './http-exchange.ts';
import { changeOf, invalid, queryFields, ttlMsOf } from './http-key-requests.ts';
import type { WriteOp } from '../../service/kv-service.ts';

const fieldNames = ['by', 'ttl'] as const;
type FieldName = (typeof fieldNames)[number];

interface Operation {
  /** What may stand beside `op`. */
  readonly fields: readonly FieldName[];
  /** What is to be done, or what makes that of a value, which is the body then. Throws `INVALID_ARGUMENT`. */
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
        throw invalid('touch takes a ttl: the seconds that the key is to live, or never');
      return { op: 'touch', key, ttlMs: ttlMsOf(ttl) };
    },
  },
  getset: {
    fields: [],
    make: (key) => (value) => ({ op: 'getset', key, value }),
  },
};

/** Calls back with the operation that is asked for, once all of it has come. Throws `INVALID_ARGUMENT`. */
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
    throw invalid(`op is one of ${Object.keys(operations).join(', ')}, not ${name}`);
  if (headers['if-match'] !== undefined || headers['if-none-match'] !== undefined)
    throw invalid('conditions are for PUT and DELETE');
  const made = operation.make(key, queryFields(query, 'op', 'key', ...operation.fields));
  if (typeof made === 'function') {
    if (exchange.bringsWholeValue()) exchange.receive(valueBytesMax, (value) => done(made(value)));
  } else if (exchange.hasBody) {
    throw invalid(`${name} takes no body`);
  } else {
    done(made);
  }
}
