import { nodeClock } from '#dist/base/node-clock.js';
import type { Prng } from '#dist/base/prng.js';
import { repeat } from '../choices.ts';
import type { FuzzProtocol } from '../fuzz.ts';
import { commandTargets } from './command-targets.ts';
import { etcdTargets } from './etcd-targets.ts';
import { ephemeralPorts, FuzzedServer, sleep, type FindPorts } from './fuzzed-server.ts';
import { httpTargets } from './http-targets.ts';
import { logPortTargets } from './log-port-targets.ts';
import { redisTargets } from './redis-targets.ts';
import { rpcTargets } from './rpc-targets.ts';
import type { Result, Target } from './target.ts';

/** The number of requests per input. They run concurrently, each on its own connection. */
const REQUESTS = 12;
/** The limit on resident memory. It includes buffers, which the heap cap does not limit. */
const RESIDENT_BYTES_MAX = 768 * 1_024 * 1_024;
/** The latency allows for a busy machine. Processor time does not depend on the load, so its bound is tighter. */
const WRITE_MS_MAX = 10_000;
const CPU_SECONDS_MAX = 3;

const excerpt = (text: string): string => JSON.stringify(text.slice(0, 500));

/**
 * Fuzzes a real server. Consecutive seeds go through all routes, methods and commands in turn. The server keeps its data between inputs, so
 * a failure may need the seeds before it.
 */
export class ServerFuzzer implements FuzzProtocol {
  readonly name = 'server';
  readonly about =
    'every route, method and command of a server process: it survives, stays fast, and has no internal error';
  readonly #findPorts: FindPorts;
  #server: FuzzedServer | null = null;
  #targets: readonly Target[] | null = null;
  #cpuSeconds = 0;

  constructor(findPorts: FindPorts = ephemeralPorts) {
    this.#findPorts = findPorts;
  }

  /** Starts the server, because it describes its own HTTP routes. */
  async targets(): Promise<readonly Target[]> {
    this.#targets ??= [
      ...(await httpTargets(await this.#running())),
      ...etcdTargets,
      ...commandTargets,
      ...redisTargets,
      ...rpcTargets,
      ...logPortTargets,
    ];
    return this.#targets;
  }

  async run(prng: Prng, seed: number): Promise<void> {
    const targets = await this.targets();
    const target = targets[seed % targets.length] as Target;
    const server = await this.#running();
    const sending = Promise.all(repeat(REQUESTS, () => target.send(prng, server)));
    try {
      const isUsable = await this.#writeDuring(sending, server);
      checkResponses(await sending);
      // Valid requests from root can lock out the bystander client, by setting a quota or an alarm, starting a restore or
      // revoking its token.
      if (!isUsable || !(await this.#checkMetrics(server))) return await this.close();
      if (/auth.?disable|POST \/v1\/access/i.test(target.name)) await server.enableAuthentication();
    } catch (cause) {
      await sleep(200);
      const state = server.isRunning ? 'is running' : 'has exited';
      throw new Error(
        `${target.name}: ${String(cause)}\nThe server ${state}. Its log ends with:\n${server.log}`,
        { cause },
      );
    }
  }

  async close(): Promise<void> {
    await this.#server?.stop();
    this.#server = null;
  }

  async #running(): Promise<FuzzedServer> {
    if (this.#server !== null) return this.#server;
    this.#server = await FuzzedServer.start(this.#findPorts);
    this.#cpuSeconds = Infinity;
    return this.#server;
  }

  /** A bystander writes until the requests are done, and once after that. Returns whether its last write was accepted. */
  async #writeDuring(sending: Promise<unknown>, server: FuzzedServer): Promise<boolean> {
    let isSending = true;
    const sent = sending.catch(() => undefined).then(() => (isSending = false));
    for (;;) {
      const isLast = !isSending;
      const startMs = nodeClock.monotonicMs();
      const signal = AbortSignal.timeout(WRITE_MS_MAX);
      const response = await server.request('/v1/keys/~bystander', { method: 'PUT', body: 'x', signal });
      const text = await response.text();
      if (!response.ok && !/"(UNAUTHENTICATED|QUOTA_EXCEEDED|NO_SPACE|RESTORING)"/.test(text))
        throw new Error(
          `the write of a bystander failed after ${Math.round(nodeClock.monotonicMs() - startMs)} ms: ${text}`,
        );
      if (isLast) return response.ok;
      await Promise.race([sent, sleep(20)]);
    }
  }

  /** Checks the server's metrics. Returns false if root is no longer allowed to read them. */
  async #checkMetrics(server: FuzzedServer): Promise<boolean> {
    const response = await server.request('/metrics');
    const text = await response.text();
    if (response.status === 401) return false;
    const metric = (name: string): number => {
      const [, value] = new RegExp(`^${name} (.*)$`, 'm').exec(text) ?? [];
      if (value === undefined) throw new Error(`the metric ${name} is missing: ${excerpt(text)}`);
      return Number(value);
    };
    if (metric('kvraft_handler_exceptions_total') > 0) throw new Error('a handler threw an exception');
    const residentBytes = metric('process_resident_memory_bytes');
    if (residentBytes > RESIDENT_BYTES_MAX)
      throw new Error(`the server uses ${residentBytes} bytes of memory`);
    const before = this.#cpuSeconds;
    this.#cpuSeconds = metric('process_cpu_seconds_total');
    const seconds = this.#cpuSeconds - before;
    if (seconds > CPU_SECONDS_MAX)
      throw new Error(`${REQUESTS} requests took ${seconds.toFixed(1)} s of processor time`);
    return true;
  }
}

function checkResponses(results: readonly Result[]): void {
  const failed = results.find(({ isInternalError }) => isInternalError);
  if (failed === undefined) return;
  throw new Error(
    `internal error ${excerpt(failed.response)} for ${excerpt(failed.request.toString('latin1'))}`,
  );
}
