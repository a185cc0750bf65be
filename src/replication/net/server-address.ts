/** The host at which others reach a server, and all of its ports. */
export interface ServerEndpoints {
  readonly host: string;
  /** The peer port, used by other servers and the CLI. */
  readonly logPort: number;
  /** The client ports, each as `<dialect or protocol>:<port>`, with the ClientPort first. */
  readonly clients: readonly string[];
}

/** The endpoints that a server advertises in its handshake. */
export interface OwnAddress extends ServerEndpoints {
  /**
   * Whether the cluster uses the addresses in its replicated state instead of those in each server's configuration, or
   * is about to.
   */
  readonly isReplicated: boolean;
}

export const isSameEndpoints = (a: ServerEndpoints, b: ServerEndpoints): boolean =>
  a.host === b.host && hasSamePorts(a, b);

export const hasSamePorts = (a: ServerEndpoints, b: ServerEndpoints): boolean =>
  a.logPort === b.logPort && a.clients.join() === b.clients.join();

const PORT_MAX = 65_535;

const isPort = (port: unknown): boolean =>
  Number.isInteger(port) && (port as number) > 0 && (port as number) <= PORT_MAX;

/**
 * Whether a value is a valid `ServerEndpoints`. Unknown protocol names are allowed, because the server may be
 * newer than this build.
 */
export function isEndpoints(value: unknown): value is ServerEndpoints {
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

/** Returns the port number of a `<protocol>:<port>` string. */
export const portOf = (client: string): number => Number(client.slice(client.indexOf(':') + 1));
