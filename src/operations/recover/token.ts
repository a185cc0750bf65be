import { invalid, KvraftError } from '../../common/errors.ts';
import { makeToken, type NewToken } from '../../common/token.ts';
import { readConfig } from '../../server/config/config.ts';
import { openClusterKeys } from '../../server/security/cluster-secret.ts';
import type { Environment } from '../../server/config/fields.ts';
import { ownId } from '../config/own-id.ts';
import { serverPort } from '../admin/peer-port.ts';
import { stopsBefore, type Change } from '../change.ts';

const TIMEOUT_MS = 30_000;

/** Gives an administrator a new token through this machine's server. Unless it `keeps` the user's other tokens, it revokes them. A dry run returns null. */
export async function recoverToken(
  file: string,
  environment: Environment,
  user: string,
  keeps: boolean,
  change: Change,
): Promise<{ readonly token: NewToken; readonly revoked: readonly string[] } | null> {
  const config = readConfig(file, { environment });
  const id = ownId('server', config.servers, environment);
  const own = config.servers.find((server) => server.id === id);
  if (own === undefined) throw new KvraftError('INVALID_CONFIG', `${file} has no server ${id}`);
  const peer = serverPort(own, await openClusterKeys(config));
  if (
    stopsBefore(
      change,
      `create a token for ${user} through server ${id}${keeps ? '' : ", and revoke the user's others"}`,
    )
  )
    return null;
  const token = makeToken();
  const response = await peer.ask('admin-token', { user, id: token.id, hash: token.hash, keeps }, TIMEOUT_MS);
  if (response?.refusal === undefined)
    throw new KvraftError('UNREACHABLE', `server ${id} is starting: repeat the command`, { retryable: true });
  const { refusal, revoked = [] } = response;
  if (response.isUnknown === true)
    throw new KvraftError(
      'TIMEOUT',
      `server ${id} may have revoked the old tokens: ${refusal}; repeat the command`,
      {
        outcome: 'unknown',
      },
    );
  if (refusal !== '') throw invalid(`server ${id} has not replaced the token: ${refusal}`);
  return { token, revoked };
}
