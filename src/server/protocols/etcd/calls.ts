import type { Steps } from '../../../base/steps.ts';
import type { KvraftError } from '../../../common/errors.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { EtcdError } from './etcd-error.ts';
import type { Draft } from './wire/message.ts';
import type { ServiceName, Services, Streaming, Unary } from './wire/services.ts';

/** A unary call, over gRPC or JSON. */
export interface Call<Response> {
  readonly principal: Principal;
  /** On the monotonic clock. */
  readonly deadlineMs: number;
  /** The server makes this call to continue a request that was counted and audited. */
  readonly isStep?: boolean;
  answer(response: Draft<Response>): void;
  /** Like `answer`, for a large response, which must stay unchanged until the last step. */
  answerInSteps(response: Draft<Response>): Steps<void>;
  /** Calls back as soon as there is capacity for a large response. */
  whenCapacity(callback: () => void): void;
  fail(error: EtcdError | KvraftError): void;
  /** Called when the client disconnects or cancels the call, or the server breaks it off. Handlers that wait for something use it to clean up. */
  onAbandoned: () => void;
}

/** The response side of a streaming call. Nothing is sent after `end` or `fail`. */
export interface Stream<Response> {
  readonly principal: Principal;
  /** True if more can be sent now. Otherwise the receiver's `onCapacity` is called later. */
  readonly hasCapacity: boolean;
  send(response: Draft<Response>): void;
  end(): void;
  fail(error: EtcdError | KvraftError): void;
}

/** The events that the handler of a streaming call receives. */
export interface Receiver<Request> {
  received(request: Request): void;
  /** Called when the client has sent its last request. It may still wait for responses. */
  ended(): void;
  /** Called when the client disconnects or cancels the call. No events follow. */
  abandoned(): void;
  onCapacity(): void;
}

export type MethodHandler<M> =
  M extends Unary<infer Request, infer Response>
    ? (request: Request, call: Call<Response>) => void
    : M extends Streaming<infer Request, infer Response>
      ? (stream: Stream<Response>) => Receiver<Request>
      : never;

/** The handlers for the methods of a service. Omitted methods are unimplemented. */
export type Answers<Name extends ServiceName> = {
  readonly [Method in keyof Services[Name]]?: MethodHandler<Services[Name][Method]>;
};

export type AllAnswers = { readonly [Name in ServiceName]?: Answers<Name> };
