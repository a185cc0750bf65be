/**
 * The requests of a client port that the peer ports can serve too. At a client port, the server asks the other members; here, the
 * command does.
 */
import { KvraftError } from '../../common/errors.ts';
import type { RequestOf, ResponseOf } from '../../server/admin/admin.ts';
import {
  joinRequests,
  SLOW_QUESTION,
  withEscapedKey,
  withShownKey,
  type SlowAnswer,
} from '../../server/cluster/slow-requests.ts';
import type { ClusterConfig } from '../../server/config/config.ts';
import { planChange } from '../../server/members/plan.ts';
import { askAll, askServers, askToFinish } from '../../server/peers/admin-client.ts';
import { isOfSecureCluster } from '../../server/status/subsystems/access.ts';
import { variablesText } from '../config/printed-commands.ts';
import type { PeerPort } from './peer-port.ts';
import { memberAddresses, type StatusRow } from './status-rows.ts';

export type ClusterRequestName =
  | 'cluster-adopt'
  | 'cluster-change'
  | 'cluster-finish-upgrade'
  | 'cluster-slow';

/** Where the secret and the TLS files are, as far as the command knows. */
export type KeyFiles = Pick<ClusterConfig, 'tls' | 'secret'>;

const ADOPT_MS_MAX = 60_000;

interface Peers {
  readonly rows: readonly StatusRow[];
  readonly servers: readonly PeerPort[];
  readonly monitors: readonly PeerPort<unknown>[];
  readonly files: KeyFiles;
  /** Receives the lines of a response that are known before the request is sent. The response then omits them. */
  readonly onLine: (line: string) => void;
}

export const peerRequests: {
  readonly [Name in ClusterRequestName]: (
    peers: Peers,
    request: RequestOf<Name>,
  ) => Promise<ResponseOf<Name>>;
} = {
  async 'cluster-adopt'({ rows, servers }, request) {
    // Only the leader is sure to have applied what an interrupted command has changed.
    const { id } = rows.find((row) => row.up && row.id === row.leaderId) ?? rows.find(({ up }) => up) ?? {};
    const response = await servers.find((server) => server.id === id)?.ask('adopt', request, ADOPT_MS_MAX);
    if (response == null)
      throw new KvraftError('UNREACHABLE', 'the server is still starting', { retryable: true });
    if ('survey' in response) return response.survey;
    if ('code' in response) throw new KvraftError(response.code, response.refusal ?? '');
    throw new KvraftError('PROTOCOL', `server ${id} did not understand the request`);
  },

  async 'cluster-change'({ rows, servers, files, onLine }, { change, isTrial }) {
    const up = rows.filter((row) => row.up).toSorted((a, b) => b.commitIndex - a.commitIndex);
    const addresses = servers.map(({ id, address }) => ({ id, ...address }));
    const hasTls = addresses.some(({ tls }) => tls != null);
    const plan = planChange(change, {
      addresses: memberAddresses(rows),
      voters: up[0]?.voters ?? [],
      variables: joinVariables(files, hasTls),
      running: up.map(({ id }) => id),
      refusals: new Map(up.map(({ id, refusal }) => [id, refusal])),
      hasSecret: addresses.some(({ secret }) => secret != null),
      hasTls,
      isSecure: up.some(isOfSecureCluster),
    });
    for (const cost of plan.costs) onLine(cost);
    const silent = rows.flatMap((row) => (!row.up && row.reason !== undefined ? row.id : []));
    return isTrial ? [] : [plan.done(await askServers(plan.change, addresses, silent))];
  },

  'cluster-finish-upgrade': ({ servers, monitors }, { ofMonitors }) =>
    askToFinish((ofMonitors ? monitors : servers).map(({ address }) => address)),

  async 'cluster-slow'({ servers }) {
    const ask = async (server: number) => servers.find(({ id }) => id === server)?.ask('slow', SLOW_QUESTION);
    const { responses, silent } = await askAll<SlowAnswer>(
      servers.map(({ id }) => id),
      ask,
      'requests',
    );
    if (responses.length > 0)
      return { requests: joinRequests(responses).map(withShownKey).map(withEscapedKey), silent };
    throw new KvraftError('UNREACHABLE', 'no server responded');
  },
};

/** The variables that name the secret and TLS files for a joining server, or undefined unless all of them are known. */
function joinVariables({ tls, secret }: KeyFiles, hasTls: boolean): string | undefined {
  if (secret?.file === null || (tls === null && hasTls)) return undefined;
  return variablesText({
    ...(secret !== null && { KVRAFT_CLUSTER_SECRET_FILE: secret.file }),
    ...(secret?.isRequired === false && { KVRAFT_CLUSTER_SECRET_REQUIRED: 'false' }),
    ...(tls !== null && { KVRAFT_TLS_CERT: tls.cert, KVRAFT_TLS_KEY: tls.key, KVRAFT_TLS_CA: tls.ca }),
    ...(tls !== null && tls.mode !== 'require' && { KVRAFT_TLS_MODE: tls.mode }),
  });
}
