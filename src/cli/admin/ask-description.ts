import { KvraftError } from '../../common/errors.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { addressText, type ServerAddress } from '../../client/address.ts';
import type { Credentials } from '../../client/credentials.ts';
import { Link, type LinkOptions } from '../../client/link.ts';
import { tcpDial } from '../../client/tcp-dial.ts';
import { timings } from '../../client/timings.ts';
import type { ServerDescription } from '../../server/status/description.ts';
import type { Tls } from '../../common/tls/tls.ts';
import { outgoingTls } from '../../common/tls/tls-mode.ts';
import type { RpcServerAddress } from '../../api/rpc/rpc-handshake.ts';
import { parseReply } from '../../api/rpc/rpc-replies.ts';

const TIMEOUT_MS = 2_000;

/** A server's description of itself and its cluster, as returned on a client port. */
export interface Described extends ServerDescription {
  /** The client addresses of all servers, including this one. */
  readonly clientAddresses: readonly RpcServerAddress[];
}

/** The options of a connection to one server, for a single command. */
export const linkOptions = (
  address: ServerAddress,
  tls: Tls | null,
  credentials: Credentials | null,
): Omit<LinkOptions, 'handler'> => ({
  server: { address, id: null, isGiven: true, failures: 0, retryAtMs: 0, lastError: null },
  dial: tcpDial(outgoingTls(tls)),
  clock: nodeClock,
  clusterId: '',
  credentials: credentials && ((done) => done(credentials)),
  loginLeaderlessTicksMax: timings.adminLoginLeaderlessTicksMax,
});

/** Requests a server's status and member list through a client port. Rejects with the cause of the failure. */
export function askDescription(
  address: ServerAddress,
  tls: Tls | null,
  credentials: Credentials | null,
): Promise<Described> {
  return new Promise((resolve, reject) => {
    const link = new Link({
      ...linkOptions(address, tls, credentials),
      handler: {
        welcomed(_, { servers: clientAddresses }) {
          link.send({ type: 'describe' }, parseReply.describe, (reply) => {
            if (reply.kind === 'ok')
              resolve({ ...(JSON.parse(reply.value) as ServerDescription), clientAddresses });
            else
              reject(
                reply.kind === 'error' && reply.error.code !== 'UNSUPPORTED_VERSION'
                  ? reply.error
                  : tooOld(address),
              );
            link.close(new KvraftError('CLOSED', 'the request is complete'));
          });
        },
        closed(_, error) {
          timer.cancel();
          reject(error);
        },
        leaderHint: () => undefined,
        serversChanged: () => undefined,
      },
    });
    const timer = nodeClock.setTimer(TIMEOUT_MS, () => {
      const message = `server ${addressText(address)} did not respond in time`;
      link.close(new KvraftError('TIMEOUT', message, { retryable: true }));
    });
  });
}

/** Version 0.1.0 does not support the describe request. */
const tooOld = (address: ServerAddress): KvraftError =>
  new KvraftError(
    'UNSUPPORTED_VERSION',
    `server ${addressText(address)} runs a version of kvraft that reports its status only on its LogPort: pass the configuration file with --config`,
  );
