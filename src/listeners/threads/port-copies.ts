import { fork, type ChildProcess } from 'node:child_process';
import { Server, type AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';

/*
 * How several threads listen at one port where `reusePort` is not to be had: all accept at the same socket. Each one needs a descriptor
 * of its own for that, as the process is aborted when one is closed twice. Node cannot duplicate a descriptor, but one that a child
 * process sends is a duplicate.
 */

/** A process that has not answered by then never will. */
const PATIENCE_MS = 10_000;

/** The descriptor of the first socket in that process: behind input, output, errors and its messages. */
const FIRST_INHERITED = 4;

/** Gives this thread servers at sockets of other threads, one at a time. */
export class PortCopies {
  readonly #descriptors: readonly number[];
  /** Null: nothing was asked for yet. */
  #helper: { readonly child: ChildProcess; readonly failed: Promise<never> } | null = null;

  /** Of all sockets that may be asked for. */
  constructor(descriptors: readonly number[]) {
    this.#descriptors = descriptors;
  }

  /** The server accepts clients from the next turn on: by then another one has to have taken over its socket. */
  async copy(descriptor: number, port: number): Promise<Server> {
    const { child, failed } = (this.#helper ??= startHelper(this.#descriptors));
    const sent = new Promise((resolve) => child.once('message', (_, handle) => resolve(handle)));
    // If this fails, the process has failed.
    if (child.connected) child.send(FIRST_INHERITED + this.#descriptors.indexOf(descriptor), () => undefined);
    const copy = await Promise.race([sent, failed]);
    if (!(copy instanceof Server)) throw new Error('no socket was passed on');
    if ((copy.address() as AddressInfo).port === port) return copy;
    copy.close();
    throw new Error('the thread that listened there has ended');
  }

  close(): void {
    this.#helper?.child.kill('SIGKILL');
  }
}

function startHelper(descriptors: readonly number[]): { child: ChildProcess; failed: Promise<never> } {
  const child = fork(fileURLToPath(new URL('port-copier.js', import.meta.url)), {
    // Nothing of what the program was started with (loaders, inspectors, test runners) is for that process.
    execArgv: [],
    env: { ...process.env, NODE_OPTIONS: '' },
    stdio: ['ignore', 'ignore', 'ignore', 'ipc', ...descriptors],
    timeout: PATIENCE_MS,
  });
  const failed = new Promise<never>((_, reject) => {
    child.on('error', reject);
    child.once('exit', (code, signal) => {
      const fate = child.killed
        ? `did not answer within ${PATIENCE_MS} ms`
        : `ended with ${signal ?? `code ${code}`}`;
      reject(new Error(`the process that was to pass on its socket ${fate}`));
    });
  });
  return { child, failed };
}
