import type { MissingServer } from '../../api/http/usage.ts';
import { escapeBytes } from '../listeners/escaped-bytes.ts';
import {
  causeOf,
  durationText,
  LONG_RUNNING_MS,
  type SlowRequest,
  type Step,
} from '../../replication/replica/traces/slow-request.ts';
import type { Principal } from '../service/access/principal.ts';
import { withoutSessionId } from '../../api/session-keys.ts';
import { namedKey } from './top.ts';
import type { ServerResponse } from '../peers/admin-client.ts';

const REQUESTS_MAX = 200;

/** The slow requests of all servers, merged. */
export interface SlowRequests {
  /** Sorted by duration, slowest first. */
  readonly requests: readonly ExplainedRequest[];
  readonly silent: readonly MissingServer[];
}

/** A server of release 6 reports the clients only with `withClients`. */
export const SLOW_QUESTION = { ask: 'slow', withClients: true } as const;

/** A server's response to `SLOW_QUESTION`. */
export interface SlowAnswer {
  readonly requests: readonly SlowRequest[];
}

export interface ExplainedRequest extends SlowRequest {
  /** What the request spent most of its time waiting for, as text. */
  readonly cause: string;
  /** See `withShownKey`. */
  readonly database?: number;
}

/**
 * Merges the requests of all servers, slowest first. A forwarded write is reported by both the follower and
 * the leader; the two reports are combined into one.
 */
export function joinRequests(responses: readonly ServerResponse<SlowAnswer>[]): ExplainedRequest[] {
  const nameOf = ({ server, index }: SlowRequest): string => `${server} ${index ?? ''}`;
  const led = new Map(
    responses.flatMap(({ server, answer: { requests } }) =>
      requests.filter((request) => request.server !== server).map((request) => [nameOf(request), request]),
    ),
  );
  const whole = responses.flatMap(({ server, answer: { requests } }) =>
    requests
      .filter((request) => request.server === server)
      .map((request) => {
        const atLeader = request.kind === 'write' ? led.get(nameOf(request)) : undefined;
        led.delete(nameOf(request));
        return atLeader === undefined ? request : joined(request, atLeader);
      }),
  );
  const longRunning = whole.filter(({ executionMs = 0 }) => executionMs >= LONG_RUNNING_MS);
  return [...whole, ...led.values()]
    .map((request) => ({ ...request, cause: causeBeside(longRunning, request) }))
    .sort((a, b) => b.totalMs - a.totalMs);
}

/**
 * A sync or a message ends only when the server's thread notices it. So while long commands keep that thread busy, the steps of another
 * request would blame a disk or the network.
 */
function causeBeside(longRunning: readonly SlowRequest[], request: SlowRequest): string {
  const { totalMs, executionMs = 0 } = request;
  const waitedMs = longRunning.reduce((sum, running) => sum + delayMs(running, request), 0);
  return waitedMs > totalMs / 2 && executionMs <= totalMs / 2
    ? `it waited ${durationText(Math.min(waitedMs, totalMs))} while other requests ran`
    : causeOf(request);
}

/** How long `running` ran during another request. A write runs on every server, so this relies on wall clocks that roughly agree. */
function delayMs(running: SlowRequest, request: SlowRequest): number {
  if (running === request || (running.kind === 'read' && running.server !== request.server)) return 0;
  const { at, steps, executionMs = 0 } = running;
  const endMs = at + (steps.findLast(({ name }) => name === 'execution')?.toMs ?? 0);
  return Math.max(
    0,
    Math.min(endMs, request.at + request.totalMs) - Math.max(endMs - executionMs, request.at),
  );
}

/**
 * Returns the first requests that a user may see, with escaped keys. A user who cannot read all keys sees only requests
 * for readable keys, without their batch sizes. A client's name is visible only to administrators and to the same user.
 */
export function visibleRequests(
  requests: readonly ExplainedRequest[],
  { enforcedPermissions: permissions, user }: Pick<Principal, 'enforcedPermissions' | 'user'>,
): ExplainedRequest[] {
  const seesAllClients = permissions === null || permissions.mayAll('manage');
  const visible =
    permissions === null || permissions.mayAll('read')
      ? requests
      : requests
          .filter(({ key }) => key !== undefined && permissions.may('read', key))
          .map(({ operations: _batch, ...request }) => request);
  return visible
    .slice(0, REQUESTS_MAX)
    .map((request) => (seesAllClients || request.client?.user === user ? request : withoutClient(request)))
    .map(withShownKey)
    .map(withEscapedKey);
}

export const withEscapedKey = ({ key, ...request }: ExplainedRequest): ExplainedRequest =>
  key === undefined ? request : { ...request, key: escapeBytes(key) };

/** Gives the key of a Redis command the name that applications use, and its database. */
export function withShownKey({ isRedis, ...request }: ExplainedRequest): ExplainedRequest {
  if (request.key === undefined) return request;
  const key = withoutSessionId(request.key);
  return { ...request, ...(isRedis === true ? namedKey(key) : { key }) };
}

const withoutClient = <R extends SlowRequest>({ client: _client, ...request }: R): Omit<R, 'client'> =>
  request;

/**
 * Inserts the leader's steps into the follower's. Their clocks are not comparable, so the network delay is
 * assumed to be symmetric.
 */
function joined(request: SlowRequest, atLeader: SlowRequest): SlowRequest {
  const at = request.steps.findIndex(({ name }) => name === 'leader');
  const trip = request.steps[at];
  const decision = atLeader.steps.find(({ name }) => name === 'quorum');
  if (trip?.toMs == null || decision?.toMs == null) return request;
  const offsetMs = trip.fromMs + Math.max(0, trip.toMs - trip.fromMs - decision.toMs) / 2;
  const moved = atLeader.steps
    .filter(({ name }) => name !== 'execution')
    .map((step): Step => {
      return {
        ...step,
        fromMs: step.fromMs + offsetMs,
        toMs: step.toMs === null ? null : step.toMs + offsetMs,
      };
    });
  return { ...request, steps: [...request.steps.slice(0, at + 1), ...moved, ...request.steps.slice(at + 1)] };
}
