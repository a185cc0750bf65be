import type { Outcome } from '../../../common/errors.ts';
import type { Invocation, ModelName, OperationResult } from '../../linearizability/index.ts';

/** A client's request, which may go to any of `servers`. */
export interface Request<Server> {
  readonly client: string;
  readonly servers: readonly Server[];
  readonly invocation: Invocation;
  readonly model: ModelName;
}

/** The outcome of a request as its client sees it. */
export type ClientOutcome =
  | { readonly ok: true; readonly result: OperationResult }
  | { readonly ok: false; readonly outcome: Outcome; readonly code: string };

/** Carries requests from clients to servers, and responses back. `done` is called exactly once. */
export interface ClientRoute<Server> {
  ask(request: Request<Server>, done: (answer: ClientOutcome) => void): void;
}
