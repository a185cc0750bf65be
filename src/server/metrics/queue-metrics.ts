/** The lengths of the Redis queues that a scrape names. A server cannot tell by itself which keys are queues. */
import { encodeUtf8 } from '../../base/byte-strings.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { DATABASES_MAX } from '../../api/redis/request.ts';
import type { Reply } from '../../api/redis/reply.ts';
import type { QueryField } from '../protocols/http/http-route.ts';
import { PrometheusText } from './prometheus-text.ts';
import type { ReadView } from '../service/read-view.ts';

const QUEUES_MAX = 100;

const LENGTH_COMMANDS: ReadonlyMap<string, string> = new Map([
  ['list', 'llen'],
  ['zset', 'zcard'],
  ['stream', 'xlen'],
]);

export interface Queue {
  /** The parameter's value, which becomes the label. */
  readonly name: string;
  readonly database: number;
  readonly key: string;
}

export const queuesField: QueryField<readonly Queue[]> = {
  about: 'also report the length of this Redis list, sorted set or stream, given as <database>/<key>',
  schema: { type: 'string' },
  isRepeated: true,
  read(_, __, all) {
    if (all.length > QUEUES_MAX) throw invalid(`a scrape can name at most ${QUEUES_MAX} queues`);
    return [...new Set(all)].map(parseQueue);
  },
};

function parseQueue(name: string): Queue {
  const [, database, key] = /^(\d+)\/(.+)$/s.exec(name) ?? [];
  if (key !== undefined && Number(database) < DATABASES_MAX)
    return { name, database: Number(database), key: encodeUtf8(key) };
  throw invalid('a queue is a database and a key, as in 0/bull:mail:wait');
}

/** Omits a key of another type, and one that the client cannot read: the other metrics matter more than an error. */
export function queueMetrics(view: ReadView, queues: readonly Queue[]): string {
  const lengths = queues.flatMap((queue): [string, number][] => {
    const length = lengthOf(view, queue);
    return typeof length === 'number' ? [[queue.name, length]] : [];
  });
  const to = new PrometheusText();
  to.gauges(
    'kvraft_redis_queue_length',
    'Number of elements in a queue that the scrape names.',
    'queue',
    lengths,
  );
  return to.text;
}

function lengthOf(view: ReadView, { database, key }: Queue): Reply {
  const run = (command: string): Reply => view.redis({ database, resp: 2, commands: [[command, key]] }).reply;
  try {
    const reply = run('type');
    const type = typeof reply === 'object' && reply !== null && 'text' in reply ? reply.text : '';
    // Redis deletes a queue with its last element.
    if (type === 'none') return 0;
    const command = LENGTH_COMMANDS.get(type);
    return command === undefined ? null : run(command);
  } catch (error) {
    if (error instanceof KvraftError) return null;
    throw error;
  }
}
