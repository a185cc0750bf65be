import type { KvraftError } from '../../base/errors.ts';

/** What the connection does for the execution of its requests. */
export interface RpcExecutionHost {
  /** Whether the client can read what the first release could not: a bit of `clientFeature`. */
  canRead(feature: number): boolean;
  /** Whether replies that may be large may be made now. */
  hasCapacity(replyBytes?: number): boolean;
  /** A request that holds so many bytes is answered; null: without a reply. */
  reply(bytes: number, frame: Buffer | null): void;
}

/** A request under way, as all parts of the execution answer it. */
export interface RpcCall {
  readonly id: number;
  readonly deadlineMs: number;
  answer(frame: Buffer | null): void;
  fail(error: KvraftError): void;
}
