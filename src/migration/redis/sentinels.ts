/** Asks Sentinels for the address of their master. */
import { ReplyError, type RedisReply } from '../../api/collections/commands.ts';
import { pairsOf } from '../../api/collections/read.ts';
import { encodeUtf8 } from '../../base/byte-strings.ts';
import { invalid, KvraftError, messageOf } from '../../common/errors.ts';
import { askOnce, type RedisEndpoint } from './redis-socket.ts';
import { isTransient } from './transient.ts';

const POLL_MS = 1_000;

/** What one Sentinel knows about a master. */
export interface SentinelView {
  readonly host: string;
  readonly port: number;
  /** The master's process. Empty during a failover. */
  readonly runId: string;
  /** Grows with each failover. */
  readonly epoch: number;
  /** Why the Sentinel cannot vouch for the master, or null. */
  readonly doubt: string | null;
}

export const isSameAddress = (
  a: Pick<SentinelView, 'host' | 'port'>,
  b: Pick<SentinelView, 'host' | 'port'>,
): boolean => a.host === b.host && a.port === b.port;

export async function askSentinel(sentinel: RedisEndpoint, name: string): Promise<SentinelView> {
  // After a promotion, MASTER describes the old master until all replicas have been reconfigured.
  const replies = await askOnce(
    sentinel,
    ['MASTER', 'GET-MASTER-ADDR-BY-NAME', 'CKQUORUM'].map((question) => [
      'SENTINEL',
      question,
      encodeUtf8(name),
    ]),
  );
  const [state, address, quorum] = replies as [RedisReply, RedisReply, RedisReply];
  for (const reply of [state, address])
    if (reply instanceof ReplyError)
      throw invalid(`Sentinel at ${sentinel.address}: ${explain(reply, name)}`);
  const fields = new Map(pairsOf(state as string[]));
  const [host, port] = address as [string, string];
  const flags = fields.get('flags') ?? '';
  const isFailingOver = flags.includes('failover_in_progress');
  const doubts = {
    'is running a failover': isFailingOver,
    'considers the master down': flags.includes('_down'),
    'cannot reach a majority of the Sentinels':
      quorum instanceof ReplyError && quorum.message.startsWith('NOQUORUM'),
  };
  const doubt = Object.entries(doubts).find(([, applies]) => applies)?.[0];
  return {
    host,
    port: Number(port),
    runId: isFailingOver ? '' : (fields.get('runid') ?? ''),
    epoch: Number(fields.get('config-epoch')),
    doubt: doubt === undefined ? null : `Sentinel at ${sentinel.address} ${doubt}`,
  };
}

function explain({ message }: ReplyError, name: string): string {
  if (message.includes('No such master'))
    return `it has no master named ${name}; SENTINEL MASTERS lists them`;
  return message.includes('unknown command') ? 'this server is not a Sentinel' : message;
}

export class Sentinels {
  readonly #name: string;
  readonly #endpoints: readonly RedisEndpoint[];
  #latest: SentinelView | null = null;
  /** By `performance.now`. */
  #nextPollMs = 0;

  constructor(name: string, endpoints: readonly RedisEndpoint[]) {
    this.#name = name;
    this.#endpoints = endpoints;
  }

  /** Returns the most recent view among the Sentinels that answer. One that is cut off can still name an earlier master. */
  async ask(): Promise<SentinelView> {
    const answers = await Promise.allSettled(this.#endpoints.map((each) => askSentinel(each, this.#name)));
    const [view] = answers
      .flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []))
      .sort((a, b) => b.epoch - a.epoch || Number(a.doubt !== null) - Number(b.doubt !== null));
    if (view !== undefined) return (this.#latest = view);
    const errors = answers.map((answer) => (answer as PromiseRejectedResult).reason as unknown);
    throw new KvraftError(
      errors.some(isTransient) ? 'UNREACHABLE' : 'INVALID_ARGUMENT',
      errors.map(messageOf).join('; '),
    );
  }

  /** Whether the last answer names another master. It never waits, and refreshes that answer in the background. */
  haveReplaced(master: RedisEndpoint): boolean {
    if (performance.now() >= this.#nextPollMs) {
      this.#nextPollMs = Infinity;
      const schedule = (): void => void (this.#nextPollMs = performance.now() + POLL_MS);
      this.ask().then(schedule, schedule);
    }
    return this.#latest !== null && !isSameAddress(this.#latest, master);
  }
}
