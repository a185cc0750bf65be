import { serverOf, type MemberId } from '../raft/types.ts';
import {
  channels,
  type Channel,
  type PeerHistory,
  type PeerIdentity,
  type TransportHandler,
} from './transport.ts';
import { PeerFields } from './peer-fields.ts';
import { OLDEST_RELEASE, versionFor } from '../../common/releases.ts';
import { FRAME_HEADER_BYTES, packFrame } from '../../common/frame.ts';
import { unpack } from '../../common/msgpack.ts';
import { KEY_NAME_CHARS, NONCE_BYTES, NO_OFFER, type SecretOffer } from './cluster-secret.ts';
import type { PeerProcess, Rejection } from './clone-check.ts';
import { netLimits } from './net-limits.ts';
import { protocolError } from '../../common/errors.ts';
import { isEndpoints, type OwnAddress } from './server-address.ts';

export const MAGIC = 'KVRP';
export const PROTOCOL_VERSION = 3;
/**
 * The version of an admin connection without a secret. Its hello has no offer, and its welcome has only the first three
 * fields of an identity. Version 0.6.0 opens such connections for its commands, and to forward requests to the leader.
 */
export const SHORT_VERSION = 2;

/** In every protocol version, a hello or response starts with the magic string, the version and the kind. */
const KIND_CHARS_MAX = 16;
/** The maximum length of a kvraft version string. */
const VERSION_CHARS_MAX = 40;
/** The maximum lengths of a host name and of a `<protocol>:<port>` string. */
const HOST_CHARS_MAX = 255;
const PORT_CHARS_MAX = 40;
/** This many terms of a history always fit into a frame of the handshake. */
const HISTORY_TERMS_MAX = 128;
/** The draft number travels in the high bits of an identity's release field. */
const DRAFT_FACTOR = 0x1_0000;

export interface PeerHello {
  readonly kind: Channel;
  readonly identity: PeerIdentity;
  /** The id of the server that the dialer expects to reach. */
  readonly expectServer: number;
  readonly offer: SecretOffer;
}

/** The hello of an admin client, such as the CLI. */
export interface AdminHello {
  readonly kind: 'admin';
  /** Null in `SHORT_VERSION`. */
  readonly offer: SecretOffer | null;
}

/** The first frame of a connection, sent by the dialer. */
export type Hello =
  | PeerHello
  | AdminHello
  /** The hello of a server that has only `SHORT_VERSION`, and is too old to be a peer. */
  | { readonly kind: 'outdated'; readonly member: MemberId }
  /** A hello of an unsupported protocol version, whose other fields cannot be decoded. */
  | { readonly kind: 'other-version'; readonly version: number };

/** The response to a hello. */
export type HelloResponse =
  /**
   * Asks the caller to prove that it knows the named secret. All later frames are sealed; the first is empty
   * and serves as the proof.
   */
  | { readonly kind: 'challenge'; readonly key: string }
  /** Names the callee's process, and asks the caller for the same. */
  | {
      readonly kind: 'process';
      readonly process: PeerProcess;
      readonly isClone: boolean;
      /** Absent unless both builds compare histories. */
      readonly history?: PeerHistory | null;
    }
  | { readonly kind: 'cloned'; readonly reason: string }
  | { readonly kind: 'welcome'; readonly identity: PeerIdentity }
  | { readonly kind: 'short-welcome' }
  /** `version` is that of the hello, or else the newest that the callee supports. */
  | { readonly kind: 'refused'; readonly reason: string; readonly version: number }
  | { readonly kind: 'other-version'; readonly version: number };

const shortIdentityFields = ({ clusterId, member, incarnation }: PeerIdentity): unknown[] => [
  clusterId,
  member,
  incarnation,
];

function identityFields(identity: PeerIdentity): unknown[] {
  const { release, draft = 0, needs, place } = identity;
  return [
    ...shortIdentityFields(identity),
    draft * DRAFT_FACTOR + release,
    needs.release,
    needs.version,
    place === undefined ? null : addressFields(place),
  ];
}

const addressFields = ({ host, logPort, clients, isReplicated }: OwnAddress): unknown[] => [
  host,
  logPort,
  clients,
  isReplicated,
];

function parseAddress(list: readonly unknown[]): OwnAddress {
  const f = new PeerFields(list, 'server address');
  const [host, logPort, ports] = [f.text(HOST_CHARS_MAX), f.uint(), f.list()];
  const clients = new PeerFields(ports, 'client ports');
  const place: OwnAddress = {
    host,
    logPort,
    clients: ports.map(() => clients.text(PORT_CHARS_MAX)),
    isReplicated: f.bool(),
  };
  f.end();
  if (!isEndpoints(place)) throw protocolError('invalid server address');
  return place;
}

function parseShortIdentity(f: PeerFields): Pick<PeerIdentity, 'clusterId' | 'member' | 'incarnation'> {
  return { clusterId: f.hex(0, 32), member: f.member(), incarnation: f.hex(16) };
}

function parseIdentity(f: PeerFields): PeerIdentity {
  const identity = parseShortIdentity(f);
  const supported = f.uint();
  const [release, draft] = [supported % DRAFT_FACTOR, Math.floor(supported / DRAFT_FACTOR)];
  const needs = { release: f.uint(), version: f.text(VERSION_CHARS_MAX) };
  const place = f.optional(() => parseAddress(f.list()));
  return { ...identity, release, ...(draft !== 0 && { draft }), needs, ...(place !== null && { place }) };
}

function parseOffer(f: PeerFields): SecretOffer {
  const list = f.list();
  const names = new PeerFields(list, 'key names');
  const keys = list.map(() => names.hex(KEY_NAME_CHARS));
  return { keys, nonce: keys.length === 0 ? f.bytesOf(0) : f.bytesOf(NONCE_BYTES) };
}

/** The content of a hello, without the secret offer, which the dialer adds. */
export type Greeting = Omit<PeerHello, 'offer'> | { readonly kind: 'admin' };

/** `offer` is null if the caller has no secret. */
export function encodeHello(greeting: Greeting, offer: SecretOffer | null = null): Buffer {
  if (greeting.kind === 'admin' && offer === null) return packFrame([MAGIC, SHORT_VERSION, greeting.kind]);
  const said = greeting.kind === 'admin' ? [] : [...identityFields(greeting.identity), greeting.expectServer];
  const { keys, nonce } = offer ?? NO_OFFER;
  return packFrame([MAGIC, PROTOCOL_VERSION, greeting.kind, ...said, keys, nonce]);
}

/** Whether a connection that starts with these bytes is one of the peer protocol. The magic string follows two MessagePack headers. */
export const startsHello = (first: Buffer): boolean =>
  first[3] === 0 && first.toString('latin1', FRAME_HEADER_BYTES, FRAME_HEADER_BYTES + 8).includes(MAGIC);

export function encodeChallenge(key: string, nonce: Buffer): Buffer {
  return packFrame([MAGIC, PROTOCOL_VERSION, 'challenge', key, nonce]);
}

/** Whether two builds name their processes. Different drafts do not, so that they get as far as refusing each other. */
export const exchangeProcesses = (a: PeerIdentity, b: PeerIdentity): boolean =>
  a.release !== b.release || a.draft === b.draft;

/** Omit `history` for a peer that does not compare histories. */
export function encodeProcess(
  { id, pid }: PeerProcess,
  { isClone = false }: PeerIdentity,
  history?: PeerHistory | null,
): Buffer {
  const optional = history === undefined ? [] : [history && historyFields(history)];
  return packFrame([MAGIC, PROTOCOL_VERSION, 'process', id, pid, isClone, ...optional]);
}

const historyFields = ({ terms, lastIndex, leads }: PeerHistory): unknown[] => [
  terms.slice(-HISTORY_TERMS_MAX).flat(),
  lastIndex,
  leads,
];

function parseHistory(list: readonly unknown[]): PeerHistory {
  const f = new PeerFields(list, 'history');
  const numbers = new PeerFields(f.list(), 'terms');
  const terms: [number, number][] = [];
  while (numbers.hasMore) terms.push([numbers.uint(), numbers.uint()]);
  const history = { terms, lastIndex: f.uint(), leads: f.members() };
  f.end();
  return history;
}

function parseProcess(f: PeerFields): HelloResponse {
  const answer = { kind: 'process', process: { id: f.hex(16), pid: f.uint() }, isClone: f.bool() } as const;
  return f.hasMore ? { ...answer, history: f.optional(() => parseHistory(f.list())) } : answer;
}

export const encodeWelcome = (identity: PeerIdentity): Buffer =>
  packFrame([MAGIC, PROTOCOL_VERSION, 'welcome', ...identityFields(identity)]);

export const encodeShortWelcome = (identity: PeerIdentity): Buffer =>
  packFrame([MAGIC, SHORT_VERSION, 'welcome', ...shortIdentityFields(identity)]);

/** `version` is `SHORT_VERSION` only for an admin hello of that version. */
export function encodeRefusal(
  reason: string,
  version = PROTOCOL_VERSION,
  kind: Rejection['kind'] = 'refused',
): Buffer {
  return packFrame([MAGIC, version, kind, reason.slice(0, netLimits.reasonCharsMax)]);
}

/** Throws `PROTOCOL` if the payload is not a kvraft hello. */
export function decodeHello(payload: Buffer): Hello {
  const { fields, version, kind } = decodeHead(payload);
  if (version !== PROTOCOL_VERSION && version !== SHORT_VERSION) return { kind: 'other-version', version };
  if (kind === 'admin') {
    const offer = version === SHORT_VERSION ? null : parseOffer(fields);
    fields.end();
    return { kind, offer };
  }
  const channel = channels.find((channel) => channel === kind);
  if (channel === undefined) throw protocolError('unknown kind of hello');
  if (version === SHORT_VERSION) return { kind: 'outdated', member: parseShortIdentity(fields).member };
  const identity = parseIdentity(fields);
  const hello = { kind: channel, identity, expectServer: fields.uint(), offer: parseOffer(fields) };
  fields.end();
  return hello;
}

/** Throws `PROTOCOL` if the payload is not a kvraft handshake response. */
export function decodeAnswer(payload: Buffer): HelloResponse {
  const { fields, version, kind } = decodeHead(payload);
  let answer: HelloResponse;
  // Decode a refusal of any version, because it explains the problem.
  if (kind === 'refused') {
    answer = { kind, reason: printable(fields.text(netLimits.reasonCharsMax)), version };
  } else if (kind === 'welcome' && version === SHORT_VERSION) {
    parseShortIdentity(fields);
    answer = { kind: 'short-welcome' };
  } else if (version !== PROTOCOL_VERSION) return { kind: 'other-version', version };
  else if (kind === 'welcome') answer = { kind, identity: parseIdentity(fields) };
  else if (kind === 'process') answer = parseProcess(fields);
  else if (kind === 'cloned') answer = { kind, reason: printable(fields.text(netLimits.reasonCharsMax)) };
  else if (kind === 'challenge') {
    answer = { kind, key: fields.hex(KEY_NAME_CHARS) };
    fields.bytesOf(NONCE_BYTES);
  } else throw protocolError('unknown kind of handshake response');
  fields.end();
  return answer;
}

function decodeHead(payload: Buffer): { fields: PeerFields; version: number; kind: string } {
  const fields = new PeerFields(unpack(payload), 'handshake');
  if (fields.text(MAGIC.length) !== MAGIC) throw protocolError('the peer is not kvraft');
  return { fields, version: fields.uint(), kind: fields.text(KIND_CHARS_MAX) };
}

/** The part of a transport handler that decides whether to admit a peer. */
export type Admission = Pick<TransportHandler, 'identity' | 'admit'>;

/**
 * Returns the reason to reject a caller, or null to admit it. `knows` reports whether a server id is in the
 * local configuration.
 */
export function refusalOfHello(
  hello: PeerHello,
  judge: Admission,
  knows: (serverId: number) => boolean,
): string | null {
  const caller = serverOf(hello.identity.member);
  const own = serverOf(judge.identity().member);
  if (hello.expectServer !== own) {
    return (
      `server ${caller} dialed server ${hello.expectServer}, but reached server ${own}: ` +
      'check the addresses in both configurations'
    );
  }
  if (judge.identity().isClone) return `the process at the address of server ${own} is a clone: see its log`;
  if (caller !== own && !knows(caller)) {
    return `server ${own} does not know server ${caller}: unless it is joining now, add it with kvraft member add, or in the configuration`;
  }
  return judge.admit(hello.identity);
}

/**
 * Returns the reason to reject the server that responded, or null to admit it. `calledServer` is the id that
 * was dialed.
 */
export function refusalOfWelcome(
  answer: PeerIdentity,
  calledServer: number,
  judge: Admission,
): string | null {
  const answering = serverOf(answer.member);
  if (answering !== calledServer) {
    return (
      `dialed server ${calledServer}, but server ${answering} responded: ` +
      'check the addresses in both configurations'
    );
  }
  return isOutdated(answer) ? OUTDATED_REASON : judge.admit(answer);
}

export const isOutdated = ({ release }: PeerIdentity): boolean => release < OLDEST_RELEASE;

/** Each message that includes this reason names the server. */
export const OUTDATED_REASON = `its version of kvraft is too old: upgrade it to ${versionFor(OLDEST_RELEASE)} or later`;

export const otherVersionReason = (version: number): string =>
  `the peer uses protocol version ${version}, but this build uses version ${PROTOCOL_VERSION}: ` +
  'run the same version of kvraft on all servers';

function printable(text: string): string {
  // oxlint-disable-next-line no-control-regex -- control characters are what must not get into a log
  return text.replace(/[\u0000-\u001f\u007f-\u009f]/g, '?');
}

/** The frame with which an acceptor asks the dialer to replace an established connection. */
export const RENEWAL_FRAME = packFrame('renew');

export const isRenewal = (payload: Buffer): boolean =>
  payload.length > 0 && payload.equals(RENEWAL_FRAME.subarray(FRAME_HEADER_BYTES));
