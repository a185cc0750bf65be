import { serverOf } from '../raft/types.ts';
import { channels, type Channel, type PeerIdentity, type TransportHandler } from './transport.ts';
import { PeerFields } from './peer-fields.ts';
import { RELEASE_1 } from '../base/releases.ts';
import { packFrame } from '../base/frame.ts';
import { unpack } from '../base/msgpack.ts';
import { KEY_NAME_CHARS, NONCE_BYTES, NO_OFFER, type SecretOffer } from './cluster-secret.ts';
import { netLimits } from './net-limits.ts';
import { protocolError } from '../base/protocol-error.ts';
import { isPlace, type OwnAddress } from './server-address.ts';

export const MAGIC = 'KVRP';
/** Spoken first. Who calls a server that knows it not is told so, and calls again with the one before. */
export const PROTOCOL_VERSION = 3;
/**
 * That of release 1: it knows no secret, and an identity has no `release` in it. The command line speaks it where it has no secret, as it
 * asks servers of any release.
 */
export const FIRST_VERSION = 2;

/** Every hello and answer begins with magic, version and kind, in every version of the protocol. */
const KIND_CHARS_MAX = 16;
/** Of kvraft's own version, as a text. */
const VERSION_CHARS_MAX = 40;
/** Of the name of a machine, and of a port with what it speaks. */
const HOST_CHARS_MAX = 255;
const PORT_CHARS_MAX = 40;
/**
 * The draft number travels in the high bits of an identity's release field. Version 0.2.0 rejects an identity with an
 * additional field, but treats any large release number as a newer release.
 */
const DRAFT_FACTOR = 0x1_0000;

/** A version of the protocol that is spoken here. */
export type SpokenVersion = typeof PROTOCOL_VERSION | typeof FIRST_VERSION;

export const isSpoken = (version: number): version is SpokenVersion =>
  version === PROTOCOL_VERSION || version === FIRST_VERSION;

export interface PeerHello {
  readonly version: SpokenVersion;
  readonly kind: Channel;
  readonly identity: PeerIdentity;
  /** The server that the dialer believes to be calling. */
  readonly expectServer: number;
  readonly offer: SecretOffer;
}

/** Of the command line. */
export interface AdminHello {
  readonly kind: 'admin';
  readonly version: SpokenVersion;
  readonly offer: SecretOffer;
}

/** The first frame of a connection, sent by the one who dialed. */
export type Hello =
  | PeerHello
  | AdminHello
  /** Of another version of the protocol: nothing else is known of it. */
  | { readonly kind: 'other-version'; readonly version: number };

/** The first frame in the other direction. */
export type Answer =
  /** The caller is to prove that it knows the secret of this name. What follows is sealed, an empty frame first: that is the proof. */
  | { readonly kind: 'challenge'; readonly key: string; readonly version: SpokenVersion }
  | { readonly kind: 'welcome'; readonly identity: PeerIdentity; readonly version: SpokenVersion }
  /** `version`: the newest that the called speaks. */
  | { readonly kind: 'refused'; readonly reason: string; readonly version: number }
  | { readonly kind: 'other-version'; readonly version: number };

function identityFields(identity: PeerIdentity, version: SpokenVersion): unknown[] {
  const { clusterId, member, incarnation, release, draft = 0, needs, place } = identity;
  const fields = [clusterId, member, incarnation];
  if (version === FIRST_VERSION) return fields;
  return [
    ...fields,
    draft * DRAFT_FACTOR + release,
    needs.release,
    needs.version,
    place === undefined ? null : placeFields(place),
  ];
}

const placeFields = ({ host, logPort, clients, isReplicated }: OwnAddress): unknown[] => [
  host,
  logPort,
  clients,
  isReplicated,
];

function parsePlace(list: readonly unknown[]): OwnAddress {
  const f = new PeerFields(list, 'place of a server');
  const [host, logPort, ports] = [f.text(HOST_CHARS_MAX), f.uint(), f.list()];
  const clients = new PeerFields(ports, 'ports for clients');
  const place: OwnAddress = {
    host,
    logPort,
    clients: ports.map(() => clients.text(PORT_CHARS_MAX)),
    isReplicated: f.bool(),
  };
  f.end();
  if (!isPlace(place)) throw protocolError('a place where no server can be');
  return place;
}

function parseIdentity(f: PeerFields, version: SpokenVersion): PeerIdentity {
  const identity = { clusterId: f.hex(0, 32), member: f.member(), incarnation: f.hex(16) };
  if (version === FIRST_VERSION) return { ...identity, release: 1, needs: RELEASE_1 };
  const supported = f.uint();
  const [release, draft] = [supported % DRAFT_FACTOR, Math.floor(supported / DRAFT_FACTOR)];
  const needs = { release: f.uint(), version: f.text(VERSION_CHARS_MAX) };
  const place = f.optional(() => parsePlace(f.list()));
  return { ...identity, release, ...(draft !== 0 && { draft }), needs, ...(place !== null && { place }) };
}

const offerFields = ({ keys, nonce }: SecretOffer, version: SpokenVersion): unknown[] =>
  version === FIRST_VERSION ? [] : [keys, nonce];

function parseOffer(f: PeerFields, version: SpokenVersion): SecretOffer {
  if (version === FIRST_VERSION) return NO_OFFER;
  const list = f.list();
  const names = new PeerFields(list, 'names of keys');
  const keys = list.map(() => names.hex(KEY_NAME_CHARS));
  return { keys, nonce: keys.length === 0 ? f.bytesOf(0) : f.bytesOf(NONCE_BYTES) };
}

/** What is said in a hello; the version of the protocol is chosen by whoever calls. */
export type Greeting = Omit<PeerHello, 'version' | 'offer'> | { readonly kind: 'admin' };

export function encodeHello(
  greeting: Greeting,
  version: SpokenVersion = greeting.kind === 'admin' ? FIRST_VERSION : PROTOCOL_VERSION,
  offer = NO_OFFER,
): Buffer {
  const said =
    greeting.kind === 'admin' ? [] : [...identityFields(greeting.identity, version), greeting.expectServer];
  return packFrame([MAGIC, version, greeting.kind, ...said, ...offerFields(offer, version)]);
}

export function encodeChallenge(key: string, nonce: Buffer): Buffer {
  return packFrame([MAGIC, PROTOCOL_VERSION, 'challenge', key, nonce]);
}

/** `version`: of the hello that it answers. */
export function encodeWelcome(identity: PeerIdentity, version: SpokenVersion = PROTOCOL_VERSION): Buffer {
  return packFrame([MAGIC, version, 'welcome', ...identityFields(identity, version)]);
}

/** `version`: of the hello that it answers, or the newest where that was of another one. */
export function encodeRefusal(reason: string, version: SpokenVersion = PROTOCOL_VERSION): Buffer {
  return packFrame([MAGIC, version, 'refused', reason.slice(0, netLimits.reasonCharsMax)]);
}

/** Throws `PROTOCOL` where no kvraft is speaking. */
export function decodeHello(payload: Buffer): Hello {
  const { fields, version, kind } = decodeHead(payload);
  if (!isSpoken(version)) return { kind: 'other-version', version };
  if (kind === 'admin') {
    const offer = parseOffer(fields, version);
    fields.end();
    return { version, kind, offer };
  }
  const channel = channels.find((channel) => channel === kind);
  if (channel === undefined) throw protocolError('a hello of an unknown kind');
  const identity = parseIdentity(fields, version);
  const expectServer = fields.uint();
  const hello = { version, kind: channel, identity, expectServer, offer: parseOffer(fields, version) };
  fields.end();
  return hello;
}

/** Throws `PROTOCOL` where no kvraft is speaking. */
export function decodeAnswer(payload: Buffer): Answer {
  const { fields, version, kind } = decodeHead(payload);
  let answer: Answer;
  // A refusal is read whatever its version: it says what is wrong.
  if (kind === 'refused') {
    answer = { kind, reason: printable(fields.text(netLimits.reasonCharsMax)), version };
  } else if (!isSpoken(version)) return { kind: 'other-version', version };
  else if (kind === 'welcome') answer = { kind, identity: parseIdentity(fields, version), version };
  else if (kind === 'challenge') {
    answer = { kind, key: fields.hex(KEY_NAME_CHARS), version };
    fields.bytesOf(NONCE_BYTES);
  } else throw protocolError('an answer of an unknown kind');
  fields.end();
  return answer;
}

function decodeHead(payload: Buffer): { fields: PeerFields; version: number; kind: string } {
  const fields = new PeerFields(unpack(payload), 'handshake');
  if (fields.text(MAGIC.length) !== MAGIC) throw protocolError('no kvraft speaks here');
  return { fields, version: fields.uint(), kind: fields.text(KIND_CHARS_MAX) };
}

/** The part of a transport's handler that judges. */
export type Judge = Pick<TransportHandler, 'identity' | 'admit'>;

/** Why the one who called is turned away, or null. `knows` tells whether this server's configuration names that one. */
export function refusalOfHello(
  hello: PeerHello,
  judge: Judge,
  knows: (serverId: number) => boolean,
): string | null {
  const caller = serverOf(hello.identity.member);
  const own = serverOf(judge.identity().member);
  if (hello.expectServer !== own) {
    return (
      `server ${caller} called this one as server ${hello.expectServer}, but it is server ${own}: ` +
      'check the addresses in the configuration of both'
    );
  }
  if (caller !== own && !knows(caller)) {
    return `server ${own} expects no server ${caller}: add it with kvraft member add, or in the configuration`;
  }
  return judge.admit(hello.identity);
}

/** Why the one who answered is not talked with, or null. `calledServer` is who was called. */
export function refusalOfWelcome(answer: PeerIdentity, calledServer: number, judge: Judge): string | null {
  const answering = serverOf(answer.member);
  if (answering !== calledServer) {
    return (
      `server ${answering} answered where server ${calledServer} was called: ` +
      'check the addresses in the configuration of both'
    );
  }
  return judge.admit(answer);
}

export const otherVersionReason = (version: number): string =>
  `it speaks version ${version} of the protocol between servers, this one versions ${FIRST_VERSION} to ${PROTOCOL_VERSION}: ` +
  'run the same version of kvraft on all servers';

function printable(text: string): string {
  // oxlint-disable-next-line no-control-regex -- control characters are what must not get into a log
  return text.replace(/[\u0000-\u001f\u007f-\u009f]/g, '?');
}
