/**
 * Executes a row of the table in `requests.ts`. There are two entry points: `answerPeer` for the LogPort,
 * where the transport has checked the cluster secret, and `answerClient` for the client ports, where the
 * caller is a user.
 */
import type { Clock } from '../../base/clock.ts';
import { orNull } from '../../base/or-null.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { askAdmin } from '../../replication/net/admin-client.ts';
import type { Address } from '../../replication/net/tcp-sockets.ts';
import type { Shape } from '../protocols/http/http-shapes.ts';
import type { ChangeAnswer } from '../../replication/replica/members/changes.ts';
import { RaftEngine } from '../../replication/replica/engines/raft-engine.ts';
import type { Replica } from '../../replication/replica/replica.ts';
import type { ReadOutcome } from '../../replication/replica/replicator.ts';
import type { Principal } from '../service/access/principal.ts';
import type { AdminCaller } from '../service/admin.ts';
import { AUTHENTICATED, type AccessRequest, type KvService } from '../service/kv-service.ts';

const FORWARD_MS_MAX = 1_500;

/** What every process with a LogPort provides: a server, a monitor, or a replica of the library. */
export interface Member {
  readonly replica: Pick<
    Replica<unknown>,
    'engine' | 'isLeader' | 'leaderServer' | 'readBarrier' | 'status' | 'finishUpgrade' | 'traces'
  >;
  readonly clock: Clock;
  readonly status: () => object;
  /** The LogPort of another member. */
  readonly addressOf: (server: number) => Address | undefined;
}

export interface AuditedAction {
  readonly action: string;
  readonly target: string;
}

/** A request at the LogPort: `{ ask: <name of the row>, ...fields }`. */
export interface PeerRow<Host, Request, Response> {
  readonly needs: 'secret';
  readonly shape: Shape<Request>;
  /** Only the Raft leader handles this request. Other members forward it, at most once. */
  readonly leader?: true;
  /**
   * Builds the audit record. The sender repeats the request until the response is final; until then this returns null.
   */
  readonly audit?: (request: Request, response: Response) => (AuditedAction & { allowed: boolean }) | null;
  readonly handle: (host: Host, request: Request) => Response | Promise<Response>;
}

/** An administrative request that a client sends to a client port. */
export interface ClientRow<Host, Request, Response> {
  /** With authentication enabled, `login` admits any user, and `manage` requires the manage permission on all keys. */
  readonly needs: 'login' | 'manage';
  readonly shape: Shape<Request>;
  /** Whether the request changes the cluster. Its permission is then checked behind a read barrier, because this server may be lagging. */
  readonly isChange?: (request: Request) => boolean;
  /** Builds the audit record of the permission check, or returns null to record nothing. */
  readonly audit?: (request: Request, allowed: boolean) => AuditedAction | null;
  readonly handle: (
    host: Host,
    request: Request,
    principal: Principal,
    caller: AdminCaller,
  ) => Response | Promise<Response>;
}

/** A table of requests of any type. Client requests are not served at the LogPort. */
type Rows<Host> = Readonly<
  Record<
    string,
    | { readonly needs: 'login' | 'manage' }
    | { readonly needs: 'secret'; readonly handle: (host: Host, request: never) => unknown }
  >
>;

/**
 * Answers a message at the LogPort. Only a bug rejects. An unknown or malformed request gets the status, which is how the sender
 * recognizes a member that does not support its request.
 */
export async function answerPeer<Host extends Member>(
  rows: Rows<Host>,
  host: Host,
  message: unknown,
  record?: (entry: AuditedAction & { allowed: boolean }) => void,
): Promise<unknown> {
  const { ask, passedOn } = Object(message) as Readonly<Record<string, unknown>>;
  const found = typeof ask === 'string' && Object.hasOwn(rows, ask) ? rows[ask] : undefined;
  const row = found?.needs === 'secret' ? (found as PeerRow<Host, object, unknown>) : null;
  const request = row && orNull(() => row.shape.read(message, 'the request'));
  if (row === null || request === null) return host.status();
  let response: unknown;
  if (row.leader !== true || host.replica.isLeader || !(host.replica.engine instanceof RaftEngine))
    response = await row.handle(host, request);
  else response = passedOn === true ? NO_LEADER : await forward(host, { ask, ...request, passedOn: true });
  // Only the server that first received the request writes the audit record.
  const entry = passedOn === true && row.leader === true ? null : row.audit?.(request, response);
  if (entry != null) record?.(entry);
  return response;
}

const NO_LEADER: ChangeAnswer = { state: 'no-leader' };

async function forward({ replica, addressOf }: Member, message: object): Promise<unknown> {
  const leader = addressOf(replica.leaderServer() ?? -1);
  if (leader === undefined) return NO_LEADER;
  try {
    // A server that is still starting answers null.
    return (await askAdmin({ ...leader, timeoutMs: FORWARD_MS_MAX }, message)) ?? NO_LEADER;
  } catch (error) {
    return error instanceof KvraftError && error.outcome === 'unknown' ? { state: 'begun' } : NO_LEADER;
  }
}

/** Waits for a read barrier. A failure is a `TIMEOUT`, like that of a change that finds no leader. */
async function catchUp({ replica }: Member, deadlineMs: number): Promise<void> {
  const outcome = await new Promise<ReadOutcome>((resolve) => replica.readBarrier(deadlineMs, resolve));
  if (outcome.ok) return;
  throw new KvraftError('TIMEOUT', `nothing was changed: ${outcome.error.message}`, { cause: outcome.error });
}

/** Checks the permission, audits, validates and handles the request of a client. Rejects only with a `KvraftError`. */
export async function answerClient<Host extends Member & { readonly service: KvService }, Request, Response>(
  row: ClientRow<Host, Request, Response>,
  host: Host,
  request: Request,
  caller: AdminCaller,
): Promise<Response> {
  const { principal, deadlineMs } = caller;
  try {
    if (row.isChange?.(request) === true) await catchUp(host, deadlineMs);
    const isAudited = row.audit?.(request, true) != null;
    const access: AccessRequest =
      row.needs === 'login'
        ? AUTHENTICATED
        : { type: 'admin', action: 'manage', ...row.audit?.(request, false), isStep: !isAudited };
    // A client without credentials is refused at once, even if there is no quorum to confirm that.
    const refusal = principal.isSilent
      ? host.service.check(principal, access)
      : await new Promise<KvraftError | null>((resolve) =>
          host.service.authorize(principal, access, deadlineMs, resolve),
        );
    if (refusal !== null) throw refusal;
    return await row.handle(host, row.shape.read(request, 'the request'), principal, caller);
  } catch (error) {
    if (error instanceof KvraftError) throw error;
    principal.guard.fail(error);
    throw new KvraftError('INTERNAL', messageOf(error), { outcome: 'unknown' });
  }
}
