import { limits } from '../../base/limits.ts';
import { isAsked, valuesField } from './http-fields.ts';
import { EVERY_MS, HttpChanges, NEWEST, type HttpChangesOptions } from './http-changes.ts';
import { invalid } from './http-key-requests.ts';
import { route, type HttpRoute } from './http-route.ts';

/** A whole number from `min` to `max`; `what` says what it counts. */
function numberWithin(
  text: string,
  name: string,
  what: string,
  { min, max }: { readonly min: number; readonly max: number },
): number {
  const number = /^\d{1,9}$/.test(text) ? Number(text) : 0;
  if (number >= min && number <= max) return number;
  throw invalid(`${name} is a number of ${what} from ${min} to ${max}, not ${text}`);
}

export function changesRoute(options: HttpChangesOptions): HttpRoute {
  const changes = new HttpChanges(options);
  return route({
    name: 'followChanges',
    method: 'GET',
    path: '/v1/changes',
    about:
      'Changes of keys as they happen: server-sent events put, delete, expire, flush, summary, lost and slow',
    needs: 'read',
    needsRoom: true,
    query: {
      prefix: {
        about: 'what the keys begin with; several prefixes, or none for all keys',
        schema: { type: 'string' },
        isRepeated: true,
        read(_text, _name, all): readonly string[] {
          if (all.length > limits.httpWatchPrefixesMax)
            throw invalid(`a stream has at most ${limits.httpWatchPrefixesMax} prefixes, not ${all.length}`);
          return all.length === 0 ? [''] : [...new Set(all)];
        },
      },
      from: {
        about: 'the version of the first change; the next one unless it is said',
        schema: { type: 'integer', minimum: 1 },
        read(text) {
          if (text === undefined) return undefined;
          if (/^[1-9]\d{0,14}$/.test(text)) return Number(text);
          throw invalid(`from is a version, as lists have them, not ${text}`);
        },
      },
      values: valuesField,
      previous: isAsked('what the keys had before'),
      newest: {
        about: `summaries in the place of all changes: how many there were under each prefix, and up to so many of the newest, with the first bytes of their values`,
        schema: { type: 'integer', minimum: NEWEST.min, maximum: NEWEST.max },
        read: (text, name) => (text === undefined ? text : numberWithin(text, name, 'changes', NEWEST)),
      },
      every: {
        about: `how many milliseconds changes are gathered before they are told: ${EVERY_MS.min} unless it is said, and up to ${EVERY_MS.max}`,
        schema: { type: 'integer', minimum: EVERY_MS.min, maximum: EVERY_MS.max },
        read: (text = String(EVERY_MS.min), name) => numberWithin(text, name, 'milliseconds', EVERY_MS),
      },
      ago: isAsked('how many milliseconds ago the changes in a summary were made, as far as that is known'),
    },
    headers: {
      'Last-Event-ID': 'the id of the last event that the client has: what came since is told first',
    },
    answers: { 200: { about: 'a stream that does not end', type: 'text/event-stream' } },
    answer: (exchange, { query }) => changes.start(query, exchange),
  });
}
