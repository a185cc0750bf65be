import type { Credentials } from '../wire/credentials.ts';
import type { KvraftError } from '../base/errors.ts';
import type { ReadOutcome, ReadView, WriteOp, WriteResult } from '../service/kv-service.ts';
import type { Redirects, TextRoute } from './redirects.ts';

/**
 * What is to become of a request: an operation for the store; an answer read under a barrier; for `login`, the client shows who he is;
 * or, for `other`, an answer that takes none of these.
 */
export type Plan = WriteOp | 'read' | 'login' | 'other';

/**
 * `end`: nothing that the client sent after the request is executed, and its connection ends. `again`, of a read: that was a part of the answer;
 * the next one is asked for when there is room for it.
 */
export type AfterAnswer = 'go-on' | 'end' | 'again';

/**
 * A client protocol, as the execution of its requests sees it: what each request asks for, and how it is answered.
 * Answers are made in the order of the requests.
 */
export interface RequestHandler<Request> {
  /** Absent if this server executes all requests itself. */
  readonly redirects?: Redirects | null;
  /** Asked when the turn of the request has come. The route is null when none became known in time. */
  plan(request: Request, route: TextRoute | null): Plan;
  /**
   * Answers a request by the result of its operation, executed at log time `stampMs`, or by why there is none.
   */
  answerWrite(request: Request, result: WriteResult | KvraftError, stampMs: number): AfterAnswer;
  /** Asked where the request could be answered as a read: the operation that it takes after all, or null. */
  escalate?(request: Request, view: ReadView): WriteOp | null;
  /** If the view refuses the read, this is called again with the error, so it must read before it writes a reply. */
  answerRead(request: Request, outcome: ReadOutcome): AfterAnswer;
  /** The one key that a read returns, for flow control; null if it can return more. */
  keyOf(request: Request): string | null;
  /** Whether a request with the plan `other` requires authentication. */
  needsLogin(request: Request): boolean;
  /** Of a request to log in. */
  credentials(request: Request): Credentials;
  /** Null: the client is who he says from here on. */
  answerLogin(request: Request, refusal: KvraftError | null): AfterAnswer;
  /** A request that is answered by itself, and needs what the client may not do. */
  answerRefused(request: Request, refusal: KvraftError): AfterAnswer;
  answerOther(request: Request, route: TextRoute | null): AfterAnswer;
}
