/** A server's entry in a generated configuration, with the names capitalized as in the file. */
export interface PlainServer {
  readonly Id: number;
  readonly Hostname: string;
  readonly ClientPort: number;
  readonly LogPort: number;
  readonly HttpPort: number;
}

/** The ports of the first server on a machine. Further servers on that machine use the following ports. */
export const FIRST_PORTS = { ClientPort: 8_000, LogPort: 9_000, HttpPort: 8_100 } as const;

/** Creates one server entry per host, with ids from 0. A host may appear more than once. */
export const plainServers = (hosts: readonly string[]): PlainServer[] =>
  hosts.map((host, id) => {
    const before = hosts.slice(0, id).filter((other) => other === host).length;
    return {
      Id: id,
      Hostname: host,
      ClientPort: FIRST_PORTS.ClientPort + before,
      LogPort: FIRST_PORTS.LogPort + before,
      HttpPort: FIRST_PORTS.HttpPort + before,
    };
  });
