/** The client process that `ClientProcess` starts. It loads the typed client from the job's build. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { createPrng } from '#dist/base/prng.js';
import type { Client, connect as Connect } from '#dist/client/index.js';
import type { Caller } from './caller.ts';
import type { ClientJob, ClientReport, ClientRequest } from './client-process.ts';
import { MemcachedCaller, TextCaller } from './line-callers.ts';
import { Lockers } from './lockers.ts';
import { Observer } from './observer.ts';
import { PLAYED, Player } from './player.ts';
import { TypedCaller } from './typed-caller.ts';

const PROGRESS_MS = 50;
/** Longer than any outage that the tests cause. */
const TIMEOUT_MS = 60_000;

const job = JSON.parse(process.argv[2] ?? '') as ClientJob;
const prng = createPrng(job.seed);
const fork = () => createPrng(prng.uint32());
const builtClient = pathToFileURL(join(job.build, 'dist', 'client', 'index.js')).href;
const { connect } = (await import(builtClient)) as { connect: typeof Connect };

const connectOne = (): Promise<Client> =>
  connect({
    servers: job.clientPorts.map((port) => `127.0.0.1:${port}`),
    connectTimeout: TIMEOUT_MS,
    timeout: TIMEOUT_MS,
  });

const callers: Caller[] = [];
for (let i = 0; i < job.typed; i++) callers.push(new TypedCaller(await connectOne()));
for (let i = 0; i < job.text; i++) callers.push(new TextCaller(job.clientPorts, fork()));
for (let i = 0; i < job.memcached; i++) callers.push(new MemcachedCaller(job.memcachedPorts, fork()));

const other = await connectOne();
const observer = await Observer.start(other, [PLAYED, 'lock-', 'under-']);
const lockers = new Lockers(other, { locks: job.locks, holdMsMax: job.holdMsMax, prng: fork() });
const players = callers.map(
  (caller, at) =>
    new Player({
      name: `${job.name}-${at}`,
      caller,
      prng: fork(),
      pauseMsMax: job.pauseMsMax,
      historyFile: job.historyFile,
    }),
);

const sendReport = (report: ClientReport): void => void process.send?.(report);
const fail = (error: unknown): void => {
  sendReport({ faults: [`${job.name}: ${error instanceof Error ? error.stack : String(error)}`] });
};
for (const { ended } of [...players, lockers]) ended.catch(fail);
const progress = setInterval(() => {
  sendReport({ answered: Math.min(...players.map(({ answered }) => answered)) });
}, PROGRESS_MS);

const requests: Record<ClientRequest, () => Promise<void>> = {
  stop: async () => {
    clearInterval(progress);
    await Promise.all(players.map((player) => player.stop()));
    sendReport({ holds: await lockers.stop() });
  },
  finish: async () => {
    sendReport({ faults: await observer.finish() });
    await other.close();
    process.disconnect?.();
  },
};
process.on('message', (request: ClientRequest) => {
  requests[request]().catch(fail);
});
