/** A module of its own, so that a command that explains a refused connection loads nothing of the server. */
import { askAdmin, Unwelcome, type AdminAddress } from '../../replication/net/admin-client.ts';

/** Whether the port speaks the protocol of the peers, even if it rejects the handshake. */
export const isPeerPort = (address: AdminAddress): Promise<boolean> =>
  askAdmin(address, { ask: 'status' }).then(
    () => true,
    (error: unknown) => error instanceof Unwelcome,
  );
