import { fork, type ChildProcess } from 'node:child_process';
import { Server, type AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';

/*
 * Lets several threads listen on one port without `reusePort`, by accepting on the same socket. Each thread
 * needs its own descriptor, because closing one twice aborts the process. Node.js cannot duplicate a
 * descriptor, but one received from a child process is a duplicate.
 */

/** The helper process is killed after this long. */
const TIMEOUT_MS = 10_000;

/** The helper's descriptor for the first socket, after stdin, stdout, stderr and the IPC channel. */
const FIRST_INHERITED = 4;

/** Creates servers in this thread on the sockets of other threads, one at a time. */
export class PortCopies {
  readonly #descriptors: readonly number[];
  /** Null until the first copy is requested. */
  #helper: { readonly child: ChildProcess; readonly failed: Promise<never> } | null = null;

  /** `descriptors` lists all sockets that may be copied. */
  constructor(descriptors: readonly number[]) {
    this.#descriptors = descriptors;
  }

  /**
   * The returned server starts accepting in the next event-loop iteration. Another server must take over its
   * socket before then.
   */
  async copy(descriptor: number, port: number): Promise<Server> {
    const { child, failed } = (this.#helper ??= startHelper(this.#descriptors));
    const sent = new Promise((resolve) => child.once('message', (_, handle) => resolve(handle)));
    // A send error means that the helper has failed, which `failed` reports.
    if (child.connected) child.send(FIRST_INHERITED + this.#descriptors.indexOf(descriptor), () => undefined);
    const copy = await Promise.race([sent, failed]);
    if (!(copy instanceof Server)) throw new Error('the helper process sent no socket');
    if ((copy.address() as AddressInfo).port === port) return copy;
    copy.close();
    throw new Error('the thread that listened on the port has exited');
  }

  close(): void {
    this.#helper?.child.kill('SIGKILL');
  }
}

function startHelper(descriptors: readonly number[]): { child: ChildProcess; failed: Promise<never> } {
  const child = fork(fileURLToPath(new URL('port-copier.js', import.meta.url)), {
    // The helper must not inherit Node.js options such as loaders, inspectors or test runners.
    execArgv: [],
    env: { ...process.env, NODE_OPTIONS: '' },
    stdio: ['ignore', 'ignore', 'ignore', 'ipc', ...descriptors],
    timeout: TIMEOUT_MS,
  });
  const failed = new Promise<never>((_, reject) => {
    child.on('error', reject);
    child.once('exit', (code, signal) => {
      const fate = child.killed
        ? `did not answer within ${TIMEOUT_MS} ms`
        : `ended with ${signal ?? `code ${code}`}`;
      reject(new Error(`the helper process that copies the socket ${fate}`));
    });
  });
  return { child, failed };
}
