/** Starts a server on ports that its configuration leaves open. */
import { anyFreePort, isTakenPort } from '../../base/listening-port.ts';
import { KvraftError } from '../../common/errors.ts';

/** Ports by name. */
export type Ports = Readonly<Record<string, number>>;

export interface PortChoice {
  /** A port of 0 counts as taken. */
  readonly preferred: Ports;
  /** What replaces a port that is taken: the next free one, any free one, or none. */
  readonly ifTaken: 'next' | 'any' | 'none';
}

/** Other processes may be probing for free ports at the same time, and hold each one briefly. */
const TRIES_MAX = 20;

/** Calls `start` with ports that are free at `host`, and again if another process takes one of them first. */
export async function onFreePorts<Started>(
  choice: PortChoice,
  host: string | null,
  start: (ports: Ports) => Promise<Started>,
): Promise<Started> {
  for (let tries = 1; ; tries++) {
    const isLast = tries === TRIES_MAX;
    const ports = isLast && choice.ifTaken === 'none' ? {} : await freePorts(choice, host);
    try {
      return await start(ports);
    } catch (error) {
      if (isLast || !(await hasLostPort(error, Object.values(ports), host))) throw error;
    }
  }
}

export async function freePorts({ preferred, ifTaken }: PortChoice, host: string | null): Promise<Ports> {
  const ports: Record<string, number> = {};
  const isTaken = async (port: number): Promise<boolean> =>
    port === 0 || Object.values(ports).includes(port) || isTakenPort({ port, host });
  for (const [name, first] of Object.entries(preferred)) {
    if (ifTaken === 'none') {
      if (!(await isTaken(first))) ports[name] = first;
      continue;
    }
    let port = first;
    while (await isTaken(port)) port = ifTaken === 'next' ? port + 1 : await anyFreePort();
    ports[name] = port;
  }
  return ports;
}

async function hasLostPort(error: unknown, ports: readonly number[], host: string | null): Promise<boolean> {
  if (!(error instanceof KvraftError) || error.code !== 'INVALID_CONFIG' || !error.retryable) return false;
  const cause = (error.cause ?? {}) as { readonly code?: unknown; readonly port?: number };
  if (cause.code === 'EADDRINUSE') return ports.some((port) => port === (cause.port ?? port));
  // An error from another thread has lost its cause.
  for (const port of ports) if (await isTakenPort({ port, host })) return true;
  return false;
}
