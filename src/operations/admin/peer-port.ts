/** The transport to the peer port (LogPort) of one member. It needs the cluster secret and a server's certificate instead of a user. */
import { Unwelcome } from '../../replication/net/admin-client.ts';
import type { Address, ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import type { PeerRequestName, RequestOf, ResponseOf } from '../../server/admin/admin.ts';
import { monitorAddress, serverAddress } from '../../server/config/addresses.ts';
import { askAt, majorityServes, statusRow, survivorsOf } from '../../server/peers/admin-client.ts';
import type { Survivor } from '../../server/recovery/survivor.ts';
import type { Members } from '../../server/status/description.ts';
import type { MonitorStatus } from '../../server/status/member-status.ts';
import type { ServerStatus, StatusRow } from '../../server/status/status.ts';
import type { Patience } from './patience.ts';

export { askLeader, askPeerWith, supportedRow } from '../../server/peers/admin-client.ts';

export class PeerPort<Status = ServerStatus> {
  readonly id: number;
  readonly address: Address;

  constructor(id: number, address: Address) {
    this.id = id;
    this.address = address;
  }

  /** The response is null while the member starts, and lacks its fields if the member does not support the request. */
  ask<Name extends PeerRequestName>(name: Name, request: RequestOf<Name>, timeoutMs?: number) {
    return askAt(this.address, timeoutMs)({ ask: name, ...request }) as Promise<Partial<
      ResponseOf<Name>
    > | null>;
  }

  /** Never rejects. */
  status(patience?: Patience): Promise<StatusRow<Status>> {
    const { id, address } = this;
    if (patience === undefined) return statusRow(id, askAt(address));
    return statusRow(id, (message) =>
      patience.wait(address, (impatience) => askAt(address, undefined, impatience)(message)),
    );
  }

  /** Null if the server does not respond. */
  async survivor(): Promise<Survivor | null> {
    return (await survivorsOf([this.address]))[0] ?? null;
  }
}

export const serverPort = (server: Members['servers'][number], keys: ClusterKeys): PeerPort =>
  new PeerPort(server.id, serverAddress(server, keys));

export const monitorPort = (
  monitor: Members['monitors'][number],
  keys: ClusterKeys,
): PeerPort<MonitorStatus> => new PeerPort(monitor.id, monitorAddress(monitor, keys));

export const statusesAt = <Status>(
  ports: readonly PeerPort<Status>[],
  patience?: Patience,
): Promise<StatusRow<Status>[]> => Promise.all(ports.map((port) => port.status(patience)));

/** Whether at least one of these servers can reach a quorum. */
export const reachesQuorum = (ports: readonly PeerPort[]): Promise<boolean> =>
  majorityServes(ports.map(({ address }) => address));

/** Whether a request has failed because a peer port rejected the handshake. */
export const isUnwelcome = (error: unknown): boolean => error instanceof Unwelcome;
