import type { HttpExchange } from './http-exchange.ts';
import type { Schema, Shape } from './http-shapes.ts';
import type { HttpNeed } from './http-principals.ts';

/** What may stand behind the question mark under one name. */
export interface QueryField<T = unknown> {
  readonly about: string;
  readonly schema: Schema;
  readonly isRequired?: true;
  /** What the route can be tried with; required fields have one. */
  readonly example?: string;
  /** It may stand there more than once: `read` is given all texts, too. */
  readonly isRepeated?: true;
  /** Throws `INVALID_ARGUMENT` for what has no meaning; undefined: the field is left out. */
  readonly read: (text: string | undefined, name: string, all: readonly string[]) => T;
}

export type QueryFields = Readonly<Record<string, QueryField>>;

/** A body that the server reads before the route is asked: JSON of this shape. */
export interface JsonBody<T = unknown> {
  readonly shape: Shape<T>;
  readonly example: object;
  /** 64 KiB unless it is said. */
  readonly bytesMax?: number;
}

/** A body that the route receives itself. */
export interface BytesBody {
  readonly about: string;
  readonly isOptional?: boolean;
}

/** With this status comes nothing, JSON of a schema, or another type. */
export interface HttpAnswer {
  readonly about: string;
  readonly json?: Schema;
  readonly type?: string;
  /** Names of header fields, and what they say. */
  readonly headers?: Readonly<Record<string, string>>;
}

/** What the table has read of a request. */
export interface HttpRequest<Q extends QueryFields, B> {
  /** What stands in the path in the place of the parameter, without its escapes: bytes, one per character. */
  readonly parameter: string;
  readonly query: { readonly [Name in keyof Q]: ReturnType<Q[Name]['read']> };
  readonly body: B;
}

/**
 * A row of the table of routes. By it the server finds who answers, refuses what a request may not bring, and describes itself
 * (`http-description.ts`).
 */
export interface HttpRoute<Q extends QueryFields = QueryFields, B = unknown> {
  /** For programs that are made from the description: a method of theirs. */
  readonly name: string;
  /** Whoever answers GET is asked for HEAD, too. */
  readonly method: 'GET' | 'PUT' | 'POST' | 'PATCH' | 'DELETE';
  /** It may end with a parameter, which stands for all that follows, slashes included: `/v1/keys/{key}`. */
  readonly path: string;
  readonly about: string;
  readonly needs: HttpNeed;
  /** It is for those, too, who call the server by a name that it does not know: load balancers, and Prometheus. */
  readonly isForAnyHost?: boolean;
  /** Refused while the server has as many clients, or holds as much for them, as it may. */
  readonly needsRoom?: boolean;
  /** It is for targets with an `op` behind the question mark, which no other row of the path takes. */
  readonly isOperation?: boolean;
  readonly parameter?: { readonly about: string; readonly example: string };
  /** Without it, whatever stands behind the question mark is ignored. */
  readonly query?: Q;
  /** Header fields that it goes by. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: JsonBody<B> | BytesBody;
  /** What it answers where nothing is wrong, by status. */
  readonly answers: Readonly<Record<number, HttpAnswer>>;
  /** May throw a `KvraftError`, which is the answer then. */
  answer(exchange: HttpExchange, request: HttpRequest<Q, B>): void;
}

/** A row with the types of its own fields. */
export const route = <Q extends QueryFields = QueryFields, B = undefined>(row: HttpRoute<Q, B>): HttpRoute =>
  row;
