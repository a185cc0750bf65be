import { encodeOp } from '#dist/api/op-codec.js';
import type { Op } from '#dist/api/ops.js';
import { parseResult, type OpResult } from '#dist/api/replies.js';
import { RpcConnection } from '../interfaces/rpc-connection.ts';

/** The position of a batch in a session. */
interface BatchPosition {
  readonly session: number;
  readonly number: number;
  readonly lowest: number;
}

/** Sends RPC batches with session IDs and batch numbers that the caller chooses. */
export class NumberedBatches implements Disposable {
  readonly #connection: RpcConnection;
  #lastId = 0;

  private constructor(connection: RpcConnection) {
    this.#connection = connection;
  }

  static async connect(port: number): Promise<NumberedBatches> {
    const connection = new RpcConnection(port);
    await connection.ask([1, 1, 0, '']);
    return new NumberedBatches(connection);
  }

  /** Registers a session and returns its ID. */
  async register(): Promise<number> {
    const [session] = await this.#ask(1);
    return session as number;
  }

  async execute(
    { session, number, lowest }: BatchPosition,
    ops: readonly Op[],
    atomic = false,
  ): Promise<readonly (OpResult | null)[]> {
    const [verdict, results] = await this.#ask(4, session, number, lowest, atomic, ops.map(encodeOp), null);
    if (verdict !== 0) throw new Error(`batch ${number} was not executed: verdict ${String(verdict)}`);
    return (results as unknown[]).map(parseResult);
  }

  async #ask(type: number, ...fields: readonly unknown[]): Promise<readonly unknown[]> {
    const [isError, , ...reply] = await this.#connection.ask([type, ++this.#lastId, ...fields]);
    if (isError === 1) throw new Error(reply.join(': '));
    return reply;
  }

  [Symbol.dispose](): void {
    this.#connection.close();
  }
}
