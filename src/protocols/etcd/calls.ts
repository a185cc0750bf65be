import type { KvraftError } from '../../base/errors.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { EtcdError } from './etcd-error.ts';
import type { Draft } from './wire/message.ts';
import type { ServiceName, Services, Streaming, Unary } from './wire/services.ts';

/** A request that is answered once, whatever it came by. */
export interface Call<Response> {
  readonly principal: Principal;
  /** On the monotonic clock. */
  readonly deadlineMs: number;
  /** The server makes this call to continue a request that was counted and audited. */
  readonly isStep?: boolean;
  answer(response: Draft<Response>): void;
  /** Calls back as soon as there is room for an answer that may be large. */
  whenCapacity(callback: () => void): void;
  /** Has an answer made that may be large, as soon as there is room for it. An `EtcdError` or `KvraftError` that it throws is the answer. */
  produce(make: () => Draft<Response>): void;
  fail(error: EtcdError | KvraftError): void;
  /** Called when the client is gone, or does not want the answer any more: of interest to who waits for something. */
  onAbandoned: () => void;
}

/** A client that is answered as often as there is something to say. Nothing is said after `end` and `fail`. */
export interface Stream<Response> {
  readonly principal: Principal;
  /** Whether more may be sent now; if not, its receiver is told when it may. */
  readonly hasCapacity: boolean;
  send(response: Draft<Response>): void;
  end(): void;
  fail(error: EtcdError | KvraftError): void;
}

/** What is told to who answers a stream. */
export interface Receiver<Request> {
  received(request: Request): void;
  /** The client has nothing more to ask, and may still wait for answers. */
  ended(): void;
  /** The client is gone, or does not want answers any more. Nothing is told after this. */
  abandoned(): void;
  onCapacity(): void;
}

export type Answer<M> =
  M extends Unary<infer Request, infer Response>
    ? (request: Request, call: Call<Response>) => void
    : M extends Streaming<infer Request, infer Response>
      ? (stream: Stream<Response>) => Receiver<Request>
      : never;

/** What answers the methods of a service; those that are left out are not there. */
export type Answers<Name extends ServiceName> = {
  readonly [Method in keyof Services[Name]]?: Answer<Services[Name][Method]>;
};

export type AllAnswers = { readonly [Name in ServiceName]?: Answers<Name> };
