import type { HttpExchange } from './http-exchange.ts';
import type { Schema, Shape } from './http-shapes.ts';
import type { HttpNeed } from './http-principals.ts';

/** The definition of a query parameter. */
export interface QueryField<T = unknown> {
  readonly about: string;
  readonly schema: Schema;
  readonly isRequired?: true;
  /** A value to try the route with. Every required parameter has one. */
  readonly example?: string;
  /** The parameter can be repeated. `read` receives all of its values in `all`. */
  readonly isRepeated?: true;
  /** Parses the parameter; `text` is undefined if it is absent. Throws `INVALID_ARGUMENT` for an invalid value. */
  readonly read: (text: string | undefined, name: string, all: readonly string[]) => T;
}

export type QueryFields = Readonly<Record<string, QueryField>>;

/** A JSON body that the router reads and validates before it calls the route. */
export interface JsonBody<T = unknown, Query = Readonly<Record<string, unknown>>> {
  readonly shape: Shape<T>;
  readonly example: object;
  /** Defaults to 64 KiB. */
  bytesMax?(query: Query): number;
}

/** A body that the route receives itself. */
export interface BytesBody {
  readonly about: string;
  readonly isOptional?: boolean;
}

/** Describes the response for one status: no body, JSON with a schema, or another content type. */
export interface HttpAnswer {
  readonly about: string;
  readonly json?: Schema;
  readonly type?: string;
  /** Maps response header names to their descriptions. */
  readonly headers?: Readonly<Record<string, string>>;
}

/** The parts of a request that the router has parsed. */
export interface HttpRequest<Q extends QueryFields, B> {
  /** The percent-decoded path parameter, one byte per character. */
  readonly parameter: string;
  readonly query: { readonly [Name in keyof Q]: ReturnType<Q[Name]['read']> };
  readonly body: B;
}

/**
 * A row of the route table. The table drives dispatch, request validation and the OpenAPI document
 * (`http-description.ts`).
 */
export interface HttpRoute<Q extends QueryFields = QueryFields, B = unknown> {
  /** The OpenAPI `operationId`, which generated clients use as a method name. */
  readonly name: string;
  /** A GET route also serves HEAD. */
  readonly method: 'GET' | 'PUT' | 'POST' | 'PATCH' | 'DELETE';
  /** The path can end with a parameter that matches the remainder, including slashes: `/v1/keys/{key}`. */
  readonly path: string;
  readonly about: string;
  readonly needs: HttpNeed;
  /** Skips the Host check, for load balancers and Prometheus, which can use names that the server does not know. */
  readonly isForAnyHost?: boolean;
  /** Rejects requests while the server is at its connection or memory limit. */
  readonly needsCapacity?: boolean;
  /** The route serves requests with an `op` query parameter, which the path's other routes never receive. */
  readonly isOperation?: boolean;
  readonly parameter?: { readonly about: string; readonly example: string };
  /** If undefined, the query string is ignored. */
  readonly query?: Q;
  /** Maps the supported request headers to their descriptions. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: JsonBody<B, HttpRequest<Q, B>['query']> | BytesBody;
  /** The successful responses, by status. */
  readonly answers: Readonly<Record<number, HttpAnswer>>;
  /** Handles a request. A thrown `KvraftError` is sent as the response. */
  answer(exchange: HttpExchange, request: HttpRequest<Q, B>): void;
}

/** Defines a route, inferring the types of its query parameters and body. */
export const route = <Q extends QueryFields = QueryFields, B = undefined>(row: HttpRoute<Q, B>): HttpRoute =>
  row;
