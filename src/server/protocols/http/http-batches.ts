import { invalid, type KvraftError } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import type { Fence, KeyOp } from '../../../api/ops.ts';
import type { SizeLimits } from '../../../api/http/limits.ts';
import { Oversized, type WriteResult } from '../../service/kv-service.ts';
import { batchFailureOf } from '../../../api/wire/op-failures.ts';
import type { HttpExchange } from './http-exchange.ts';
import { restore } from './http-fields.ts';
import { duration, fence, keyBytes, version } from './http-json-fields.ts';
import { route, type HttpRoute } from './http-route.ts';
import {
  flag,
  list,
  oneOf,
  operation,
  optional,
  orNull,
  record,
  whole,
  type ShapeOf,
} from './http-shapes.ts';
import { givenValue, valueFields } from './http-values.ts';
import { deadlineOf, type HttpStore } from './http-store.ts';

const KIB = 1_024;

type Sizes = Pick<HttpStore['settings'], 'keyBytesMax' | 'valueBytesMax'>;

const CEILINGS: Sizes = { keyBytesMax: limits.keyBytesCeiling, valueBytesMax: limits.valueBytesCeiling };

const step = operation({
  put: record({
    op: oneOf('put'),
    key: keyBytes,
    ...valueFields,
    ttl: optional(duration),
    lease: optional(whole(1)),
    flags: optional(whole(0, 2 ** 32 - 1)),
    ifVersion: optional(version),
    ifAbsent: optional(flag),
  }),
  append: record({ op: oneOf('append'), key: keyBytes, ...valueFields }),
  delete: record({ op: oneOf('delete'), key: keyBytes, ifVersion: optional(version) }),
  check: record({ op: oneOf('check'), key: keyBytes, version: orNull(version) }),
});

const batch = record({
  operations: list(step, limits.httpBatchOpsMax),
  fence,
});

type Step = ShapeOf<typeof step>;

/** Converts a batch step to a key operation. Throws `INVALID_ARGUMENT`. */
function opOf(step: Step, path: string): KeyOp {
  const { key } = step;
  switch (step.op) {
    case 'put': {
      const { ttl: ttlMs = 0, flags = 0, lease, ifVersion, ifAbsent = false } = step;
      const put = {
        key,
        value: givenValue(step, path),
        flags,
        ttlMs,
        ...(lease !== undefined && { lease }),
      };
      if (ifVersion === undefined) return { op: 'set', ...put, when: ifAbsent ? 'absent' : 'always' };
      if (ifAbsent) throw invalid(`${path} cannot have both ifVersion and ifAbsent`);
      return { op: 'cas', ...put, version: ifVersion };
    }
    case 'append':
      return { op: 'append', key, value: givenValue(step, path), when: 'always' };
    case 'delete':
      return { op: 'delete', key, version: step.ifVersion ?? 0 };
    case 'check':
      return { op: 'check', key, version: step.version };
  }
}

/** Returns an error if the operation's key or value exceeds the limits, otherwise null. */
function excessOf(op: KeyOp, index: number, { keyBytesMax, valueBytesMax }: Sizes): KvraftError | null {
  const valueBytes = 'value' in op ? op.value.length : 0;
  if (op.key.length <= keyBytesMax && valueBytes <= valueBytesMax) return null;
  const message = `operation ${index} is too large: the limits are ${keyBytesMax} bytes for a key and ${valueBytesMax} bytes for a value`;
  return new Oversized(op.key.length > keyBytesMax ? 'keyBytesMax' : 'valueBytesMax', message, op.key, {
    index,
  });
}

function execute(
  ops: readonly KeyOp[],
  fence: Fence | undefined,
  sizes: Sizes,
  options: HttpStore,
  exchange: HttpExchange,
): void {
  for (const [index, op] of ops.entries()) {
    const excess = excessOf(op, index, sizes);
    if (excess !== null) throw excess;
  }
  const answer = (results: readonly WriteResult[]): void => {
    const failure = batchFailureOf(ops, results);
    // A missing key is a failed precondition here, not a missing resource.
    if (failure !== null) return exchange.fail(failure, failure.code === 'NOT_FOUND' ? 412 : undefined);
    exchange.answerJson({ versions: results.map(({ version }) => version) });
  };
  options.service.write(
    ops,
    deadlineOf(options),
    (outcome) => (outcome.ok ? answer(outcome.results) : exchange.fail(outcome.error)),
    exchange.principal,
    { isAtomic: true, fence },
  );
}

/** The route for atomic batches. */
export function batchRoute(options: HttpStore): HttpRoute {
  const sizesOf = (query: { readonly restore: boolean }): Sizes =>
    query.restore ? CEILINGS : options.settings;
  return route({
    name: 'writeBatch',
    method: 'POST',
    path: '/v1/batch',
    about: 'Applies all operations atomically. If one fails, none is applied and the error gives its index',
    needs: 'read',
    needsCapacity: true,
    query: { restore },
    body: {
      shape: batch,
      example: {
        operations: [
          { op: 'check', key: 'stock/1', version: null },
          { op: 'put', key: 'orders/7', value: 'apples' },
        ],
      },
      // Base64 adds a third, and a batch can contain several values.
      bytesMax: (query) => 2 * sizesOf(query).valueBytesMax + 512 * KIB,
    },
    answers: {
      200: {
        about: 'the version of each key after the batch; 0 if the key does not exist',
        json: record({ versions: list(whole(0), Infinity) }).schema,
      },
    },
    answer(exchange, { query, body: { operations, fence } }) {
      const ops = operations.map((step, at) => opOf(step, `operations[${at}]`));
      if (ops.length === 0) return exchange.answerJson({ versions: [] });
      execute(ops, fence, sizesOf(query), options, exchange);
    },
  });
}

/** Lets a client find out whether a write needs `restore`. */
export const limitsRoute = ({ settings }: HttpStore): HttpRoute =>
  route({
    name: 'readLimits',
    method: 'GET',
    path: '/v1/limits',
    about: "Returns this server's limits on the size of keys and values",
    needs: 'name',
    answers: {
      200: {
        about: 'the limits in bytes; redisValueBytesMax applies to the arguments of Redis commands',
        json: record({ keyBytesMax: whole(0), valueBytesMax: whole(0), redisValueBytesMax: whole(0) }).schema,
      },
    },
    answer(exchange) {
      const { keyBytesMax, valueBytesMax, redisValueBytesMax } = settings;
      exchange.answerJson({ keyBytesMax, valueBytesMax, redisValueBytesMax } satisfies SizeLimits);
    },
  });
