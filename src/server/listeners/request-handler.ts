import type { Credentials } from '../../api/wire/credentials.ts';
import type { KvraftError } from '../../common/errors.ts';
import type { ReadOutcome, ReadView, WriteOp, WriteResult } from '../service/kv-service.ts';
import type { Redirects, TextRoute } from './redirects.ts';

/**
 * How a request executes: as a write operation, as a read behind a read barrier, as authentication (`login`),
 * or with none of these (`other`).
 */
export type Plan = WriteOp | 'read' | 'login' | 'other';

/**
 * What follows a reply. `end` drops all later requests and closes the connection. `again` means that a read's
 * reply is partial, and its next part is requested when there is capacity.
 */
export type AfterAnswer = 'go-on' | 'end' | 'again';

/**
 * The interface between a client protocol and request execution: it plans each request and formats its reply.
 * Replies are produced in request order.
 */
export interface RequestHandler<Request> {
  /** Absent if this server executes all requests itself. */
  readonly redirects?: Redirects | null;
  /** Called when the request's turn comes. `route` is null if no leader became known in time. */
  plan(request: Request, route: TextRoute | null): Plan;
  /** Replies with the result of the request's operation, which executed at log time `stampMs`, or with an error. */
  answerWrite(request: Request, result: WriteResult | KvraftError, stampMs: number): AfterAnswer;
  /** Called before a read is answered. Returns a write operation if the request needs one after all, otherwise null. */
  escalate?(request: Request, view: ReadView): WriteOp | null;
  /** If the view refuses the read, this is called again with the error, so it must read before it writes a reply. */
  answerRead(request: Request, outcome: ReadOutcome): AfterAnswer;
  /** The one key that a read returns, for flow control; null if it can return more. */
  keyOf(request: Request): string | null;
  /** Whether a request with the plan `other` requires authentication. */
  needsLogin(request: Request): boolean;
  /** Extracts the credentials from a login request. */
  credentials(request: Request): Credentials;
  /** Replies to a login request. `refusal` is null if authentication succeeded. */
  answerLogin(request: Request, refusal: KvraftError | null): AfterAnswer;
  /** Replies to an `other` request that the client is not allowed to make. */
  answerRefused(request: Request, refusal: KvraftError): AfterAnswer;
  answerOther(request: Request, route: TextRoute | null): AfterAnswer;
}
