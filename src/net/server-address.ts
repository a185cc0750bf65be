/** Where a server is, as others reach it, and all ports that it has. */
export interface ServerEndpoints {
  readonly host: string;
  /** For the other servers and the command line. */
  readonly logPort: number;
  /** For clients, each as `<dialect or protocol>:<port>`: the ClientPort first. */
  readonly clients: readonly string[];
}

/** What a server says of its own place when it introduces itself. */
export interface OwnAddress extends ServerEndpoints {
  /** Its cluster goes by the places in the replicated state, and no longer by those of each server's configuration. */
  readonly isReplicated: boolean;
}

export const isSameEndpoints = (a: ServerEndpoints, b: ServerEndpoints): boolean =>
  a.host === b.host && hasSamePorts(a, b);

export const hasSamePorts = (a: ServerEndpoints, b: ServerEndpoints): boolean =>
  a.logPort === b.logPort && a.clients.join() === b.clients.join();

const PORT_MAX = 65_535;

const isPort = (port: unknown): boolean =>
  Number.isInteger(port) && (port as number) > 0 && (port as number) <= PORT_MAX;

/** Whether this can be the place of a server. What it speaks at its ports may be newer than this program. */
export function isPlace(value: unknown): value is ServerEndpoints {
  if (typeof value !== 'object' || value === null) return false;
  const { host, logPort, clients } = value as Partial<Record<keyof ServerEndpoints, unknown>>;
  return (
    typeof host === 'string' &&
    /^[^\s/,;@[\]]{1,255}$/.test(host) &&
    isPort(logPort) &&
    Array.isArray(clients) &&
    clients.length > 0 &&
    clients.every(
      (client) =>
        typeof client === 'string' && /^[a-z][a-z0-9-]{0,30}:\d+$/.test(client) && isPort(portOf(client)),
    )
  );
}

/** The port of one for clients. */
export const portOf = (client: string): number => Number(client.slice(client.indexOf(':') + 1));

/** Whether only programs of the same machine can find a server by this name. */
export const isLoopback = (host: string): boolean => /^(?:(?:.*\.)?localhost|127\.[\d.]+|::1)$/i.test(host);
