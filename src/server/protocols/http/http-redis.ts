/** The route for Redis data commands, which needs no RedisPort. */
import { asText, textOf } from '../../../base/byte-strings.ts';
import {
  answerJson,
  DATABASES_MAX,
  fromJson,
  parseAnswer,
  ReplyError,
} from '../../../api/collections/commands.ts';
import { invalid, KvraftError } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import type { RedisRequest } from '../../../api/redis/request.ts';
import { NO_SUCH_DATABASE } from '../../../state/redis/arguments.ts';
import { namedKeys } from '../../../state/redis/table.ts';
import { failureOf } from '../../../api/wire/op-failures.ts';
import type { Admission } from '../../listeners/admission.ts';
import type { ReadView, WriteResult } from '../../service/kv-service.ts';
import { blockFault, isReadOnly } from '../redis-block.ts';
import { RedisReads } from '../redis-reads.ts';
import type { HttpExchange } from './http-exchange.ts';
import { at, consistency, restore } from './http-fields.ts';
import { fence, version } from './http-json-fields.ts';
import { route, type HttpRoute } from './http-route.ts';
import { list, optional, record, text, whole, type Shape } from './http-shapes.ts';
import { read, write, type HttpStore } from './http-store.ts';
import { base64 } from './http-values.ts';
import { WHOLE_BYTES_MAX } from './large-json.ts';
import { repliesJson } from './redis-json.ts';

type RedisStore = HttpStore & { readonly admission: Admission };

const binary = record({ base64 });

const argument: Shape<string> = {
  schema: { anyOf: [text.schema, binary.schema] },
  read: (value, path) =>
    typeof value === 'object' && value !== null
      ? textOf(binary.read(value, path).base64)
      : fromJson(text.read(value, path)),
};

const valueBytesMax = ({ settings }: RedisStore, isRestore: boolean): number =>
  isRestore ? limits.valueBytesCeiling : settings.redisValueBytesMax;

/** The body is in memory twice while it is parsed, as bytes and as text. */
const bodyBytesMax = (store: RedisStore, isRestore: boolean): number =>
  Math.min(
    2 * valueBytesMax(store, isRestore) + 1_024 * 1_024,
    Math.floor(store.service.store.settings.redisRequestMemoryBytesMax / 2),
  );

export const redisRoute = (store: RedisStore): HttpRoute =>
  route({
    name: 'runRedis',
    method: 'POST',
    path: '/v1/redis',
    about: 'Runs Redis data commands in one step, like MULTI and EXEC',
    needs: 'read',
    needsCapacity: true,
    query: { consistency, at, restore },
    body: {
      shape: record({
        db: optional(whole(0, DATABASES_MAX - 1)),
        commands: list(list(argument, Infinity), limits.httpBatchOpsMax),
        ifVersion: optional(version),
        fence,
      }),
      example: { commands: [['HGETALL', 'user:1']] },
      bytesMax: (query) => bodyBytesMax(store, query.restore),
    },
    answers: {
      200: {
        about:
          'one reply for each command: null, a number, a string, {base64}, {error}, or an array of these',
        json: { type: 'object', properties: { replies: { type: 'array' } }, required: ['replies'] },
      },
    },
    answer(exchange, { query, body: { db = 0, commands, ifVersion, fence } }) {
      const request: RedisRequest = { database: db, resp: 2, commands, watched: [], at: query.at };
      const fault = blockFault(request, valueBytesMax(store, query.restore));
      if (fault !== null) throw fault;
      if ((ifVersion ?? fence) === undefined && isReadOnly(request, store.service))
        return read(
          store,
          exchange,
          query.consistency,
          (view) => answerRead(store, request, view, exchange, query.consistency),
          request,
        );
      if (query.consistency || query.at !== undefined)
        throw invalid('consistency=stale and at require read-only commands without ifVersion or fence');
      const op = { op: 'redis', request: guarded(store, request, ifVersion) } as const;
      const done = ([result]: readonly [WriteResult, ...WriteResult[]]): void => {
        if (result.value !== undefined) answer(textOf(result.value), exchange);
        else exchange.fail(failureOf(op, result) as KvraftError);
      };
      write(store, exchange, [op], done, fence && { fence });
    },
  });

/** The condition applies to a key that the commands name, so the policy checks that the user can read it. */
function guarded({ service }: RedisStore, request: RedisRequest, version: number | undefined): RedisRequest {
  if (version === undefined) return request;
  const [first] = namedKeys(request, service.store.settings.redisDatabases);
  if (first === undefined) throw invalid('ifVersion requires a command with a key');
  return { ...request, watched: [{ key: first.key, version, existed: true }] };
}

/** A stale read stores no script, because it must work without a quorum. */
function answerRead(
  store: RedisStore,
  request: RedisRequest,
  view: ReadView,
  exchange: HttpExchange,
  isStale: boolean,
): void {
  const result = new RedisReads(store.admission.longAnswers).run(view, request);
  if (result !== null) {
    if (result.scripts === null || isStale) return answer(asText(result.encoded), exchange);
    return store.service.redis.scripts.keep(result.scripts, exchange.principal, () => {
      if (!exchange.isOver) answer(asText(result.encoded), exchange);
    });
  }
  exchange.pace(() => {
    if (exchange.hasCapacity(Infinity)) answerRead(store, request, view, exchange, isStale);
  });
}

function answer(encoded: string, exchange: HttpExchange): void {
  if (encoded.length > WHOLE_BYTES_MAX)
    return exchange.answerJsonParts([{ length: encoded.length, chunks: () => repliesJson(encoded) }]);
  const replies = parseAnswer(encoded);
  if (replies === null) exchange.fail(new KvraftError('VERSION_MISMATCH', 'the key has changed'));
  else if (replies instanceof ReplyError)
    exchange.fail(
      replies.message.endsWith(NO_SUCH_DATABASE) ? replies : new KvraftError('TOO_LARGE', replies.message),
    );
  else exchange.answerJson({ replies: answerJson(replies) });
}
