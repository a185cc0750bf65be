/** Times cycles of Redis commands on servers that take turns. */
import { ReplyError } from '#dist/api/collections/commands.js';
import { createPrng } from '#dist/base/prng.js';
import type { System } from '../systems/system.ts';
import { commandsOf } from './cycles.ts';
import { fill, instanceOf, type Size } from './data.ts';
import { encodePipeline, PipelineConnection } from './pipelines.ts';

export interface Load extends Size {
  readonly connections: number;
  /** The most commands that a connection sends before it waits for their replies. */
  readonly pipeline: number;
  readonly turnMs: number;
  readonly turns: number;
}

/** Slow commands get shorter pipelines, so that a turn has several. */
const PIPELINES_PER_TURN_MIN = 4;
/** All connections together repeat this many different pipelines. */
const PIPELINES = 64;
const FILL_COMMANDS = 100;
/** A cycle that takes less time is probed in a pipeline, to spread the cost of the round trip and the sync. */
const SLOW_CYCLE_MS = 10;
const PROBED_CYCLES = 16;

/** Suspends a server outside its turns, so that its background work does not slow down the others. */
async function inTurn<T>(system: System, work: (connection: PipelineConnection) => Promise<T>): Promise<T> {
  await system.resume();
  try {
    using connection = await PipelineConnection.open(system.ports[0] as number);
    return await work(connection);
  } finally {
    await system.pause();
  }
}

export const fillSystem = (system: System, size: Size): Promise<void> =>
  inTurn(system, async (connection) => {
    const batch: string[][] = [];
    for (const command of fill(size, createPrng(1)))
      if (batch.push(command) === FILL_COMMANDS) await connection.call(batch.splice(0));
    await connection.call(batch);
  });

/** The time of one cycle in a short pipeline, or null if the server lacks one of its commands. Throws any other error reply. */
const probe = (system: System, cycle: string, size: Size): Promise<number | null> =>
  inTurn(system, async (connection) => {
    const commands = instanceOf(cycle, size, 'probe', createPrng(1));
    const timeOf = async (cycles: number): Promise<number> => {
      const startMs = performance.now();
      await connection.send(encodePipeline(Array.from({ length: cycles }, () => commands).flat()));
      return (performance.now() - startMs) / cycles;
    };
    try {
      await connection.call(commands);
    } catch (error) {
      if (!(error instanceof ReplyError && error.message.includes('unknown command'))) throw error;
      await connection.call([['DEL', 'probe']]);
      return null;
    }
    // The first run can wait for a compiler or a disk.
    const aloneMs = Math.min(await timeOf(1), await timeOf(1));
    return aloneMs > SLOW_CYCLE_MS
      ? aloneMs
      : Math.min(await timeOf(PROBED_CYCLES), await timeOf(PROBED_CYCLES));
  });

async function errorCount(connection: PipelineConnection): Promise<number> {
  const [info] = await connection.call([['INFO', 'stats']]);
  return Number(/total_error_replies:(\d+)/.exec(String(info))?.[1]);
}

/** Returns the pipelines per second. Each connection has its own. */
const turn = (system: System, pipelines: readonly (readonly Buffer[])[], ms: number): Promise<number> =>
  inTurn(system, async (control) => {
    using stack = new DisposableStack();
    const connections: PipelineConnection[] = [];
    while (connections.length < pipelines.length)
      connections.push(stack.use(await PipelineConnection.open(system.ports[0] as number)));
    const errors = await errorCount(control);
    const startMs = performance.now();
    let count = 0;
    await Promise.all(
      pipelines.map(async (own, at) => {
        for (let next = 0; performance.now() < startMs + ms; count++)
          await connections[at]?.send(own[next++ % own.length] as Buffer);
      }),
    );
    const rate = (1_000 * count) / (performance.now() - startMs);
    if ((await errorCount(control)) !== errors) throw new Error(`${system.name} replied with errors`);
    return rate;
  });

/** The commands per second of each system in each turn, after one to warm up. A system that lacks a command has no turns. */
export async function timeCycle(systems: readonly System[], cycle: string, load: Load): Promise<number[][]> {
  const probesMs: (number | null)[] = [];
  for (const system of systems) probesMs.push(await probe(system, cycle, load));
  const { length } = commandsOf(cycle);
  const slowestMs = Math.max(...probesMs.map((ms) => ms ?? 0));
  const fitting = load.turnMs / PIPELINES_PER_TURN_MIN / load.connections / slowestMs;
  const depth = Math.max(1, Math.floor(Math.min(fitting, load.pipeline / length)));
  const prng = createPrng(2);
  const pipelines = Array.from({ length: load.connections }, (_, connection) =>
    Array.from({ length: Math.ceil(PIPELINES / load.connections) }, (_, pipeline) =>
      encodePipeline(
        Array.from({ length: depth }, (_, at) =>
          instanceOf(cycle, load, `new:${connection}:${pipeline}:${at}`, prng),
        ).flat(),
      ),
    ),
  );
  const rates = systems.map((): number[] => []);
  for (let done = 0; done <= load.turns; done++) {
    for (const [at, system] of systems.entries()) {
      if (probesMs[at] === null) continue;
      const rate = depth * length * (await turn(system, pipelines, load.turnMs));
      if (done > 0) rates[at]?.push(rate);
    }
  }
  return rates;
}
