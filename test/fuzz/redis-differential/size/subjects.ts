/** What the size test measures: server processes for time and memory, and the state machine for counts that never vary. */
import assert from 'node:assert/strict';
import { connect, type Socket } from 'node:net';
import { encodeReply } from '#dist/api/redis/reply.js';
import { nodeClock } from '#dist/base/node-clock.js';
import { defaultKvOptions } from '#dist/state/options.js';
import { Work } from '#dist/state/redis/work.js';
import { parseFrame, type Frame } from '#dist/verification/sim/redis/resp-frames.js';
import type { RedisProcess } from '../../../support/observed-cluster.ts';
import { anonymousBytesOf, processorMsOf } from '../../../support/process-usage.ts';
import { Redis } from '../../../support/state/redis/redis.ts';
import { HOST, sleep } from '../../server/fuzzed-server.ts';
import type { Args } from '../endpoints.ts';

const END = 'end of the reply';
const END_REPLY = encodeReply(END, 2);
const SAMPLE_MS = 5;

/** Returns the unparsed reply. An ECHO marks its end, so that a large reply is not parsed again with each chunk. */
function exchange(socket: Socket, args: Args): Promise<string> {
  return new Promise((resolve, reject) => {
    const chunks: string[] = [];
    let tail = '';
    const onClose = (): void => reject(new Error(`the server closed the connection during ${args[0]}`));
    const onData = (chunk: string): void => {
      chunks.push(chunk);
      tail = (tail + chunk).slice(-END_REPLY.length);
      if (tail !== END_REPLY) return;
      socket.off('data', onData).off('close', onClose);
      resolve(chunks.join(''));
    };
    socket.on('data', onData).on('close', onClose);
    socket.write(encodeReply(args, 2) + encodeReply(['ECHO', END], 2), 'latin1');
  });
}

const frameOf = (text: string): Frame => parseFrame(text)?.[0] ?? assert.fail('the reply is incomplete');

export interface Measurement {
  readonly reply: Frame;
  readonly processorMs: number;
  /** The highest anonymous memory of the process. */
  readonly memoryBytes: number;
  /** The longest time that another client waited for a GET. */
  readonly pauseMs: number;
}

export class MeasuredServer {
  readonly #pid: number;
  readonly #client: Socket;
  readonly #bystander: Socket;

  constructor({ pid, port }: RedisProcess) {
    const open = (): Socket =>
      connect({ host: HOST, port, noDelay: true })
        .setEncoding('latin1')
        .on('error', () => undefined);
    this.#pid = pid;
    this.#client = open();
    this.#bystander = open();
  }

  async call(args: Args): Promise<Frame> {
    return frameOf(await exchange(this.#client, args));
  }

  async measure(args: Args): Promise<Measurement> {
    const before = processorMsOf(this.#pid);
    const run = { isOver: false, memoryBytes: 0, pauseMs: 0 };
    const repeat = async (action: () => unknown): Promise<void> => {
      for (; !run.isOver; await sleep(SAMPLE_MS)) await action();
    };
    const [text] = await Promise.all([
      exchange(this.#client, args).finally(() => (run.isOver = true)),
      repeat(() => (run.memoryBytes = Math.max(run.memoryBytes, anonymousBytesOf(this.#pid)))),
      repeat(async () => {
        const startMs = nodeClock.monotonicMs();
        await exchange(this.#bystander, ['GET', 'bystander']);
        run.pauseMs = Math.max(run.pauseMs, nodeClock.monotonicMs() - startMs);
      }),
    ]);
    return {
      processorMs: processorMsOf(this.#pid) - before,
      memoryBytes: run.memoryBytes,
      pauseMs: run.pauseMs,
      reply: frameOf(text),
    };
  }
}

export interface Counts {
  work: number;
  /** The entries of the storage that were looked up or scanned. */
  reads: number;
  writtenBytes: number;
}

/** A state machine in this process. It caches no pages, so that each command's counts include all the pages that it uses. */
export class CountedMachine {
  readonly #redis: Redis;
  #counts: Counts = { work: 0, reads: 0, writtenBytes: 0 };

  constructor(workingSetBytes = defaultKvOptions.workingSetBytes) {
    this.#redis = new Redis({ workingSetBytes, pageCacheBytesMax: 0 });
    const { storage } = this.#redis.opened;
    const [get, put, range] = [
      storage.get.bind(storage),
      storage.put.bind(storage),
      storage.range.bind(storage),
    ];
    const countRead = (): number => this.#counts.reads++;
    storage.get = (key) => {
      countRead();
      return get(key);
    };
    storage.put = (key, value) => {
      this.#counts.writtenBytes += key.length + value.length;
      put(key, value);
    };
    storage.range = function* (options) {
      for (const entry of range(options)) {
        countRead();
        yield entry;
      }
    };
  }

  /** The counts do not include the removals that the command leaves to the background. */
  count(args: Args): Counts {
    this.#redis.opened.machine.internals.redis.pages.dropCache();
    const counts = (this.#counts = { work: 0, reads: 0, writtenBytes: 0 });
    const end = Reflect.get(Work.prototype, 'end');
    Work.prototype.end = function () {
      counts.work += this.used;
      return end.call(this);
    };
    try {
      assert.equal(this.#redis.send({ commands: [args] }).status, 'ok', args[0]);
    } finally {
      Work.prototype.end = end;
    }
    this.#counts = { ...counts };
    this.#redis.settle();
    return counts;
  }
}
