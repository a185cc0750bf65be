import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from '#dist/client/index.js';
import {
  checkHistory,
  formatHistory,
  HistoryRecorder,
  parseHistory,
  type History,
  type Operation,
} from '#dist/verification/linearizability/index.js';
import { ClientProcess, type ClientJob } from './client-process.ts';
import { faultsOfHolds } from './lockers.ts';
import { nowMs } from './player.ts';
import { TypedCaller } from './typed-caller.ts';

/** The ports that all clients use, and the directory for their histories. */
export type LoadOptions = Pick<ClientJob, 'clientPorts' | 'memcachedPorts'> & { readonly folder: string };

export type LoadJob = Omit<ClientJob, 'clientPorts' | 'memcachedPorts' | 'historyFile'>;

/** Clients of several builds and protocols that use the same keys, locks and watches at the same time. */
export class Load {
  readonly #clientPorts: readonly number[];
  readonly #files: readonly string[];
  readonly #processes: readonly ClientProcess[];

  constructor({ folder, ...ports }: LoadOptions, jobs: readonly LoadJob[]) {
    this.#clientPorts = ports.clientPorts;
    this.#files = jobs.map(({ name }) => join(folder, `history-${name}.jsonl`));
    this.#processes = jobs.map(
      (job, at) => new ClientProcess({ ...job, ...ports, historyFile: this.#files[at] ?? '' }),
    );
  }

  /** Waits until every client has completed `calls` more calls. */
  async progress(calls: number): Promise<void> {
    await Promise.all(this.#processes.map((process) => process.progress(calls)));
  }

  /** Stops the clients, fails if their combined history is inconsistent, and returns its operations. */
  async check(): Promise<readonly Operation[]> {
    const holds = await Promise.all(this.#processes.map((process) => process.stop()));
    const faults = faultsOfHolds(holds.flat());
    if (faults.length > 0) throw new Error(faults.join('\n'));
    await Promise.all(this.#processes.map((process) => process.finish()));
    const operations = this.#files.flatMap((file) =>
      existsSync(file) ? parseHistory(readFileSync(file)).operations : [],
    );
    checkOperations([...operations, ...(await this.#readAll(operations))]);
    return operations;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#processes.map((process) => process[Symbol.asyncDispose]()));
  }

  /** Reads the final value of every key from each server. */
  async #readAll(operations: readonly Operation[]): Promise<readonly Operation[]> {
    const recorder = new HistoryRecorder(nowMs);
    const keys = new Set(operations.map(({ key }) => key));
    for (const port of this.#clientPorts) {
      const caller = new TypedCaller(await connect({ servers: `127.0.0.1:${port}`, learnServers: false }));
      for (const key of keys) {
        const invocation = { kind: 'getm', key } as const;
        const read = recorder.call(`reader at port ${port}`, invocation);
        read.ok(await caller.call(invocation));
      }
      await caller.close();
    }
    return recorder.history().operations;
  }
}

function checkOperations(operations: readonly Operation[]): void {
  const history: History = { header: { model: 'versioned', versionScope: 'store' }, operations };
  const { verdict, keys } = checkHistory(history);
  if (verdict === 'ok') return;
  const file = join(tmpdir(), `kvraft-history-${process.pid}.jsonl`);
  writeFileSync(file, [...formatHistory(history)].join(''));
  const what =
    verdict === 'illegal' ? 'the history is not linearizable' : 'the linearizability check was inconclusive';
  // The test runner removes the file, so the message has the history of one key.
  const key = keys.find((each) => each.verdict === verdict)?.key;
  const excerpt = formatHistory({ ...history, operations: operations.filter((each) => each.key === key) });
  throw new Error(`${what}: see "kvraft check ${file} --html page.html"\n${[...excerpt].join('')}`);
}
