/** The requests that `Activity` observes, and how they are shown. */
import { withoutMapping } from '../../../base/loopback.ts';
import type { ClientIdentity } from '../../../api/http/top.ts';
import type { Op } from '../../../api/ops.ts';
import { copyText } from '../../../api/redis/encoding.ts';
import type { RedisRequest } from '../../../api/redis/request.ts';
import { withoutSessionId } from '../../../api/session-keys.ts';
import { describeOp } from '../../../state/machine/describe.ts';
import { rowOf } from '../../../state/redis/table.ts';
import type { Peer } from '../access/peer.ts';

/** An operation of the log, a read-only Redis request, or the name of another read or command. None has to be allocated. */
export type Executed = Op | RedisRequest | string;

/** The client that a request comes from. */
export interface Caller {
  readonly clientName: string;
  readonly user: string;
  readonly protocol: string;
  readonly peer: Pick<Peer, 'address' | 'port'>;
}

export const asOp = (request: Op | RedisRequest): Op =>
  'op' in request ? request : { op: 'redis', request };

export function endpoint(address: string, port = 0): string {
  const host = withoutMapping(address);
  return `${host.includes(':') ? `[${host}]` : host}:${port}`;
}

/** Copies the fields, because a client can change its name or user. */
export const identityOf = ({ clientName, user, peer, protocol }: Caller): ClientIdentity => ({
  name: clientName,
  user,
  address: withoutMapping(peer.address),
  protocol,
});

export const clientId = ({ name, user, address, protocol }: ClientIdentity): string =>
  `${protocol}\n${address}\n${name}\n${user}`;

const KEY_BYTES_MAX = 256;

/** A key as it is kept and shown. */
export const keptKey = (key: string): string =>
  copyText(withoutSessionId(key.length > KEY_BYTES_MAX ? `${key.slice(0, KEY_BYTES_MAX)}...` : key));

/** The arguments of a Redis request. Other operations show only their key, because some carry passwords or tokens. */
export function argumentsOf(request: Executed, key: string): readonly string[] {
  if (typeof request === 'string') return key === '' ? request.split('|') : [request, key];
  const op = asOp(request);
  if (op.op === 'redis' && op.request !== null) {
    const { watched } = op.request;
    // Other protocols can submit a command that the state machine does not know, such as AUTH.
    const commands = op.request.commands.map((args) => (rowOf(args) === undefined ? args.slice(0, 1) : args));
    return watched === undefined ? (commands[0] ?? []) : ['multi', ...commands.flat(), 'exec'];
  }
  const described = describeOp(op);
  return described.key === undefined ? [described.command] : [described.command, described.key];
}

/** Shortens a command as the slow log of Redis does. */
export function shortened(args: readonly string[], countMax: number, bytesMax: number): string[] {
  const kept = args.slice(0, args.length > countMax ? countMax - 1 : countMax).map((arg) => {
    const start = withoutSessionId(arg.slice(0, bytesMax));
    return arg.length > bytesMax ? `${start}... (${arg.length - bytesMax} more bytes)` : start;
  });
  return kept.length < args.length ? [...kept, `... (${args.length - kept.length} more arguments)`] : kept;
}
