/** The administrative requests about a server's keys, and about the administrators' tokens. See `requests.ts`. */
import { isAccessName, isBase64, isTokenId, type AccessChange } from '../../api/access-change.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { ADMIN } from '../../state/access/access.ts';
import { flag, optional, text, whole } from '../protocols/http/http-shapes.ts';
import type { ClusterRecord } from '../members/cluster-record.ts';
import type { KeyStore } from '../security/key-store.ts';
import type { KvService } from '../service/kv-service.ts';
import type { ClientRow, Member, PeerRow } from './dispatch.ts';
import { fields } from './fields.ts';

export interface KeyHost extends Member {
  readonly serverId: number;
  readonly service: KvService;
  readonly keys: KeyStore;
  readonly record: ClusterRecord | null;
  /** Applies a change as the server itself. Rejects with a `KvraftError` unless it is applied. */
  readonly changeAccess: (change: AccessChange) => Promise<void>;
}

export interface TokenRequest {
  readonly user: string;
  readonly id: string;
  readonly hash: string;
  /** Whether the user's other tokens stay valid. */
  readonly keeps: boolean;
}

export interface TokenResponse {
  /** Empty if the token is valid. */
  readonly refusal: string;
  readonly revoked: readonly string[];
  /** True if a change was sent, but not confirmed. */
  readonly isUnknown?: boolean;
}

const client = <Request, Response>(row: ClientRow<KeyHost, Request, Response>) => row;

/** Without authentication, every client would count as an administrator. */
function keysOf({ service, keys }: KeyHost): KeyStore {
  if (service.gate.access.isOn) return keys;
  throw invalid('managing the keys of a server requires authentication: run kvraft auth on');
}

/** Every step is safe to repeat. */
async function replaceToken(host: KeyHost, { user, id, hash, keeps }: TokenRequest): Promise<string[]> {
  const refuse = (message: string): never => {
    throw invalid(message);
  };
  const own = host.addressOf(host.serverId);
  if (own?.secret?.isRequired !== true && own?.tls?.mode !== 'require')
    refuse(
      'without a cluster secret or TLS, the server cannot tell who is asking: restart it with --admin-token',
    );
  if (!isAccessName(user) || !isTokenId(id) || !isBase64(hash)) refuse('invalid user name or token');
  const { refusal } = host.status() as { readonly refusal: string };
  if (refusal !== '') refuse(`it rejects writes (${refusal}): run the command on another server`);
  const { access } = host.service.gate;
  if (!access.users.has(user))
    await host.changeAccess({ action: 'set-user', user, when: 'absent', roles: [ADMIN] });
  if (!access.permissionsOf(user).mayAll('manage')) refuse(`user ${user} is not an administrator`);
  if (access.ownerOf(id) !== user)
    await host.changeAccess({ action: 'add-token', user, token: id, hash, ttlMs: 0 });
  const revoked = Object.keys(access.users.get(user)?.tokens ?? {}).filter((other) => !keeps && other !== id);
  for (const token of revoked) await host.changeAccess({ action: 'remove-token', token });
  return revoked;
}

const adminToken: PeerRow<KeyHost, TokenRequest, TokenResponse> = {
  needs: 'secret',
  shape: fields({ user: text, id: text, hash: text, keeps: flag }),
  audit: ({ user }, { refusal }) => ({ action: 'recover-token', target: user, allowed: refusal === '' }),
  async handle(host, request) {
    try {
      return { refusal: '', revoked: await replaceToken(host, request) };
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      return { refusal: error.message, revoked: [], isUnknown: error.outcome === 'unknown' };
    }
  },
};

const administrators: PeerRow<KeyHost, object, unknown> = {
  needs: 'secret',
  shape: fields({}),
  handle: ({ record }) => record?.administrators ?? {},
};

export const keyRequests = {
  administrators,
  'admin-token': adminToken,
  'server-keys': client({ needs: 'manage', shape: fields({}), handle: (host) => keysOf(host).report() }),
  'server-configuration': client({
    needs: 'manage',
    shape: fields({}),
    handle: (host) => ({ text: keysOf(host).configuration() }),
  }),
  'set-server-keys': client({
    needs: 'manage',
    shape: fields({
      version: whole(0),
      cert: optional(text),
      key: optional(text),
      ca: optional(text),
      secret: optional(text),
    }),
    isChange: () => true,
    audit: ({ cert, ca, secret }) => ({
      action: 'set-server-keys',
      target: Object.entries({ cert, ca, secret })
        .flatMap(([name, value]) => (value === undefined ? [] : name))
        .join(),
    }),
    handle(host, change) {
      keysOf(host).change(change);
      return {};
    },
  }),
};
