import { limits } from '../../base/limits.ts';
import { isAsked, valuesField } from './http-fields.ts';
import { EVERY_MS, HttpChanges, NEWEST, type HttpChangesOptions } from './http-changes.ts';
import { invalid } from './http-key-requests.ts';
import { route, type HttpRoute } from './http-route.ts';

/** Parses an integer from `min` to `max`. `what` names its unit in the error message. */
function numberWithin(
  text: string,
  name: string,
  what: string,
  { min, max }: { readonly min: number; readonly max: number },
): number {
  const number = /^\d{1,9}$/.test(text) ? Number(text) : 0;
  if (number >= min && number <= max) return number;
  throw invalid(`${name} must be a number of ${what} from ${min} to ${max}, not ${text}`);
}

export function changesRoute(options: HttpChangesOptions): HttpRoute {
  const changes = new HttpChanges(options);
  return route({
    name: 'followChanges',
    method: 'GET',
    path: '/v1/changes',
    about:
      'Streams changes to keys as server-sent events: put, delete, expire, flush, summary, lost and slow',
    needs: 'read',
    needsCapacity: true,
    query: {
      prefix: {
        about: 'the key prefix to watch; repeat it for several prefixes, or omit it for all keys',
        schema: { type: 'string' },
        isRepeated: true,
        read(_text, _name, all): readonly string[] {
          if (all.length > limits.httpWatchPrefixesMax)
            throw invalid(
              `a stream can have at most ${limits.httpWatchPrefixesMax} prefixes, not ${all.length}`,
            );
          return all.length === 0 ? [''] : [...new Set(all)];
        },
      },
      from: {
        about: 'the version to start from; by default, the next change',
        schema: { type: 'integer', minimum: 1 },
        read(text) {
          if (text === undefined) return undefined;
          if (/^[1-9]\d{0,14}$/.test(text)) return Number(text);
          throw invalid(`from must be a version (a positive integer), not ${text}`);
        },
      },
      values: valuesField,
      previous: isAsked('include the previous version and value of each key'),
      newest: {
        about:
          'send summaries instead of every change: the number of changes under each prefix and up to this many of the newest, with truncated values',
        schema: { type: 'integer', minimum: NEWEST.min, maximum: NEWEST.max },
        read: (text, name) => (text === undefined ? text : numberWithin(text, name, 'changes', NEWEST)),
      },
      every: {
        about: `how long to batch changes before sending them, in milliseconds: ${EVERY_MS.min} by default, at most ${EVERY_MS.max}`,
        schema: { type: 'integer', minimum: EVERY_MS.min, maximum: EVERY_MS.max },
        read: (text = String(EVERY_MS.min), name) => numberWithin(text, name, 'milliseconds', EVERY_MS),
      },
      ago: isAsked('include the age in milliseconds of each change in a summary, if known'),
    },
    headers: {
      'Last-Event-ID': 'the id of the last event received; the stream resumes after it',
    },
    answers: { 200: { about: 'an open-ended event stream', type: 'text/event-stream' } },
    answer: (exchange, { query }) => changes.start(query, exchange),
  });
}
