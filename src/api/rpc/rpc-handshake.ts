/**
 * The handshake: the client sends the preamble and a hello, and the server replies with a welcome or a
 * refusal. The preamble and the first two fields of these messages are the same in every protocol version.
 */
import { Fields } from '../../common/fields.ts';
import { packFrame } from '../../common/frame.ts';
import { unpack } from '../../common/msgpack.ts';
import { protocolError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { rpcLimits } from './rpc-limits.ts';

/** The first byte starts no text protocol request, and never occurs in UTF-8. */
export const RPC_PREAMBLE: Buffer = Buffer.of(0xff, 0x4b, 0x56, 0x43);
export const RPC_VERSION = 1;

const KIND = { hello: 1, welcome: 2, refusal: 3 } as const;

/** Bits in a welcome that announce the features of a server. */
export const feature = {
  /** Ranges can omit values. */
  keysOnly: 1,
  /** Clients can authenticate. */
  login: 2,
  /** Backup requests are supported. */
  backups: 4,
  /** A watch continues only while its client's read scope is unchanged. */
  scope: 8,
  /** A batch can restore keys and values that exceed the limits for new ones. */
  bringsBack: 16,
  /** Clients can give themselves a name. */
  clientNames: 32,
  /** A restore can name the time at which its backup was taken. */
  backupTime: 64,
  /** The requests of a continuous backup are supported, and a backup can name its schedule. */
  continuousBackups: 128,
  /** Reads can name a clock time or the start of a deletion, and Redis reads an earlier version. */
  moments: 256,
  /** A keep-alive can acknowledge replies. */
  acknowledgments: 512,
  /** `backup-note` is supported, and a restore can name the cluster of its backup. */
  backupNotes: 1_024,
  /** `restore-status` and `restore-prepare` are supported. */
  replacingRestores: 2_048,
} as const;

/** A bit among the features of a welcome: protected mode refuses this connection unless it logs in. */
export const SHUT_OUT = 4_096;

/** Bits in a hello that announce the reply formats that the client can decode. */
export const clientFeature = {
  /** Notifications of changes to the server list. */
  servers: 1,
  /** The index of a refused operation, and whether a range omits keys that the client cannot read. */
  refusalDetails: 2,
  /** The `quota-exceeded` status. */
  quotas: 4,
  /** The `wrong-type` status, and the type of a Redis collection in its record. */
  collections: 8,
  /** The cluster's wall-clock time in the reply that opens a backup. */
  backupTime: 16,
  /** The `no-space` status. */
  noSpace: 32,
  /** The remaining TTLs of the records that a read takes from the history. */
  pastTtls: 64,
  /** The size limits in a notice. */
  sizes: 128,
} as const;

const allOf = (bits: Readonly<Record<string, number>>): number =>
  Object.values(bits).reduce((all, bit) => all | bit, 0);

export const allFeatures: number = allOf(feature);
export const allClientFeatures: number = allOf(clientFeature);

export interface RpcHello {
  readonly version: number;
  /** Bits of `clientFeature`, possibly with unknown bits from a newer client. */
  readonly features: number;
  /** The cluster that the client expects, or empty for any. */
  readonly clusterId: string;
}

export interface RpcServerAddress {
  readonly id: number;
  readonly host: string;
  readonly port: number;
}

export interface RpcWelcome {
  /** Bits of `feature`, possibly with unknown bits from a newer server. */
  readonly features: number;
  readonly clusterId: string;
  readonly serverId: number;
  /** Null if no leader is known. */
  readonly leaderId: number | null;
  /** All servers, this one included. */
  readonly servers: readonly RpcServerAddress[];
  readonly keyBytesMax: number;
  readonly valueBytesMax: number;
}

export interface RpcRefusal {
  readonly code: string;
  readonly message: string;
  /** True if this server may accept the client later. */
  readonly retryable: boolean;
}

export type RpcAnswer =
  | { readonly kind: 'welcome'; readonly welcome: RpcWelcome }
  | { readonly kind: 'refusal'; readonly refusal: RpcRefusal }
  /** The server supports only another protocol version. */
  | { readonly kind: 'other-version'; readonly version: number };

export const encodeHello = ({ version, features, clusterId }: RpcHello): Buffer =>
  packFrame([KIND.hello, version, features, clusterId]);

/** Throws `PROTOCOL`. For another protocol version, only the version is decoded. */
export function decodeHello(payload: Buffer): RpcHello {
  const fields = new Fields(unpack(payload), 'hello');
  if (fields.uint() !== KIND.hello) throw protocolError('a connection must start with a hello');
  const version = fields.uint();
  if (version !== RPC_VERSION) return { version, features: 0, clusterId: '' };
  const hello = { version, features: fields.uint(), clusterId: fields.hex(0, 32) };
  fields.end();
  return hello;
}

export const encodeWelcome = (welcome: RpcWelcome): Buffer =>
  packFrame([
    KIND.welcome,
    RPC_VERSION,
    welcome.features,
    welcome.clusterId,
    welcome.serverId,
    welcome.leaderId,
    serverFields(welcome.servers),
    welcome.keyBytesMax,
    welcome.valueBytesMax,
  ]);

export const encodeRefusal = ({ code, message, retryable }: RpcRefusal): Buffer =>
  packFrame([KIND.refusal, RPC_VERSION, code, message.slice(0, rpcLimits.messageCharsMax), retryable]);

/** Throws `PROTOCOL`. */
export function decodeAnswer(payload: Buffer): RpcAnswer {
  const fields = new Fields(unpack(payload), 'answer');
  const kind = fields.uint();
  const version = fields.uint();
  if (kind !== KIND.welcome && kind !== KIND.refusal) throw protocolError('expected a welcome or a refusal');
  if (version !== RPC_VERSION) return { kind: 'other-version', version };
  return kind === KIND.welcome
    ? { kind: 'welcome', welcome: parseWelcome(fields) }
    : { kind: 'refusal', refusal: parseRefusal(fields) };
}

function parseWelcome(fields: Fields): RpcWelcome {
  const welcome = {
    features: fields.uint(),
    clusterId: fields.hex(32),
    serverId: fields.uint(),
    leaderId: fields.optional(() => fields.uint()),
    servers: parseServers(fields.list()),
    keyBytesMax: fields.uint(),
    valueBytesMax: fields.uint(),
  };
  fields.end();
  return welcome;
}

function parseRefusal(fields: Fields): RpcRefusal {
  const code = fields.text(64);
  const message = fields.text(rpcLimits.messageCharsMax);
  const refusal = { code, message, retryable: fields.bool() };
  fields.end();
  return refusal;
}

export const serverFields = (servers: readonly RpcServerAddress[]): unknown[] =>
  servers.map(({ id, host, port }) => [id, host, port]);

export function parseServers(list: readonly unknown[]): RpcServerAddress[] {
  if (list.length > 2 * limits.serversMax) throw protocolError('the server list is too long');
  return list.map((row) => {
    const fields = new Fields(row, 'server');
    const server = { id: fields.uint(), host: fields.text(rpcLimits.hostCharsMax), port: fields.uint() };
    fields.end();
    if (server.port < 1 || server.port > 65_535) throw protocolError('a server has an invalid port');
    return server;
  });
}
