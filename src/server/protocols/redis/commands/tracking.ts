/** The commands and messages of client-side caching. */
import { KvraftError } from '../../../../common/errors.ts';
import { limits } from '../../../../common/limits.ts';
import { parseInteger } from '../../../../api/redis/numbers.ts';
import { encodeReply, map, OK, RedisError, set, type Reply } from '../../../../api/redis/reply.ts';
import { REDIS_PREFIX } from '../../../../api/redis/request.ts';
import { rangeOf } from '../../../../api/transaction.ts';
import { option } from '../../../../state/redis/arguments.ts';
import type { AccessRequest } from '../../../service/kv-service.ts';
import type { CacheOwner, TrackingOptions } from '../../../service/redis/tracker.ts';
import {
  SERVER_IDS,
  type Handlers,
  type RedisClient,
  type Result,
  type ResultOrTask,
} from '../redis-client.ts';
import { error, NOT_AN_INTEGER, push, SYNTAX_ERROR } from '../wire/resp-replies.ts';

const INVALIDATION_CHANNEL = '__redis__:invalidate';

/** A broadcast reports only the keys that the user can read. */
const BROADCAST: AccessRequest = {
  type: 'range',
  range: rangeOf(REDIS_PREFIX),
  isPartial: true,
  right: 'read',
  action: 'watch',
  redis: {},
};

/** RESP2 has no push messages, so only a subscriber can get invalidations, and only through REDIRECT. */
export function encodeInvalidation(
  client: RedisClient,
  names: readonly string[] | null,
  isRedirected: boolean,
): string {
  if (client.resp === 3) return encodeReply(push(['invalidate', names]), 3);
  return isRedirected && client.isSubscribed ? encodeReply(['message', INVALIDATION_CHANNEL, names], 2) : '';
}

export const encodeBrokenRedirect = ({ resp }: RedisClient, id: number): string =>
  resp === 3 ? encodeReply(push(['tracking-redir-broken', id]), 3) : '';

/** The id of the client that gets the invalidations; 0 without a redirection, and -1 without tracking. */
export const redirectOf = ({ tracker }: RedisClient): number =>
  tracker === null ? -1 : (tracker.options.redirect?.id ?? 0);

export function stopTracking(client: RedisClient): void {
  if (client.tracker !== null) client.setup.service.redis.tracking.stop(client.tracker);
  client.tracker = null;
}

/** The options as the client has given them. */
interface Given {
  readonly flags: Set<string>;
  readonly prefixes: string[];
  redirect: CacheOwner | null;
}

function parseOptions(client: RedisClient, args: readonly string[]): Given | RedisError {
  const given: Given = { flags: new Set(), prefixes: [], redirect: null };
  for (let at = 3; at < args.length; at++) {
    const name = option(args[at]);
    if (['bcast', 'optin', 'optout', 'noloop'].includes(name)) {
      given.flags.add(name);
      continue;
    }
    const value = args[++at];
    if (value === undefined || (name !== 'prefix' && name !== 'redirect')) return SYNTAX_ERROR;
    if (name === 'prefix') given.prefixes.push(value);
    else if (given.redirect !== null) return error('ERR A client can only redirect to a single other client');
    else {
      const target = findTarget(client, parseInteger(value));
      if (target instanceof RedisError) return target;
      given.redirect = target;
    }
  }
  return given;
}

function findTarget(client: RedisClient, id: number | null): CacheOwner | RedisError {
  if (id === null) return NOT_AN_INTEGER;
  const { service, cluster } = client.setup;
  for (const other of service.redis.clients.connected)
    if (
      other.id === id &&
      other.isOpen &&
      (client.administers('client|tracking') || other.principal.user === client.principal.user)
    )
      return other;
  const home = id % SERVER_IDS;
  const isElsewhere =
    id >= SERVER_IDS && home !== cluster.own().id && cluster.servers().some((server) => server.id === home);
  const hint = isElsewhere ? ' on this server: connect both clients to the same server, or use RESP3' : '';
  return error(`ERR The client ID you want redirect to does not exist${hint}`);
}

function modeFault({ flags, prefixes }: Given, current: TrackingOptions['mode'] | undefined): string | null {
  const [isBroadcast, isOptIn, isOptOut] = [flags.has('bcast'), flags.has('optin'), flags.has('optout')];
  const cannotSwitch = (what: string): string =>
    `You can't switch ${what} before disabling tracking for this client, and then re-enabling it with a different mode.`;
  if (!isBroadcast && prefixes.length > 0) return 'PREFIX option requires BCAST mode to be enabled';
  if (current !== undefined && isBroadcast !== (current === 'bcast'))
    return cannotSwitch('BCAST mode on/off');
  if (isBroadcast && (isOptIn || isOptOut)) return 'OPTIN and OPTOUT are not compatible with BCAST';
  if (isOptIn && isOptOut) return "You can't specify both OPTIN mode and OPTOUT mode";
  const isReversed = (isOptIn && current === 'optout') || (isOptOut && current === 'optin');
  return isReversed ? cannotSwitch('OPTIN/OPTOUT mode') : null;
}

function prefixFault(added: readonly string[], current: readonly string[]): string | null {
  const { redisTrackedPrefixesMax: countMax, prefixBytesMax } = limits;
  if (added.length + current.length > countMax || added.some(({ length }) => length > prefixBytesMax))
    return `a client can track at most ${countMax} prefixes of ${prefixBytesMax} bytes`;
  for (const [at, prefix] of added.entries()) {
    const overlaps = (other: string): boolean => other.startsWith(prefix) || prefix.startsWith(other);
    const existing = current.find(overlaps);
    const other = existing ?? added.slice(at + 1).find(overlaps);
    if (other === undefined) continue;
    const kind = existing === undefined ? 'another provided' : 'an existing';
    return `Prefix '${prefix}' overlaps with ${kind} prefix '${other}'. Prefixes for a single client must not overlap.`;
  }
  return null;
}

function tracking(client: RedisClient, args: readonly string[]): ResultOrTask {
  const given = parseOptions(client, args);
  if (given instanceof RedisError) return given;
  if (option(args[2]) === 'off') return (stopTracking(client), OK);
  if (option(args[2]) !== 'on') return SYNTAX_ERROR;
  const { tracker, setup, principal } = client;
  const current = tracker?.prefixes ?? [];
  const fault = modeFault(given, tracker?.options.mode) ?? prefixFault(given.prefixes, current);
  if (fault !== null) return error(`ERR ${fault}`);
  const { flags, redirect } = given;
  const mode = (['bcast', 'optin', 'optout'] as const).find((name) => flags.has(name)) ?? 'default';
  const added = mode === 'bcast' && given.prefixes.length === 0 ? [''] : given.prefixes;
  const prefixes = [...new Set([...current, ...added])].sort();
  const options: TrackingOptions = { mode, prefixes, redirect, isNoLoop: flags.has('noloop') };
  // The barrier shows that this server has a leader, and knows the permissions.
  return (done) =>
    setup.service.read(principal, client.deadlineMs, (view) =>
      done(view.ok ? start(client, options) : view.error),
    );
}

function start(client: RedisClient, options: TrackingOptions): Result {
  const { service } = client.setup;
  const denial = options.mode === 'bcast' ? service.check(client.principal, BROADCAST) : null;
  if (denial !== null || client.isGone) return denial;
  const tracker = service.redis.tracking.start(client.connection, options, client.tracker);
  if (tracker instanceof KvraftError) return tracker;
  client.tracker = tracker;
  return OK;
}

function caching({ tracker }: RedisClient, args: readonly string[]): Reply {
  if (tracker === null)
    return error(
      'ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled',
    );
  const answer = option(args[2]);
  if (answer !== 'yes' && answer !== 'no') return SYNTAX_ERROR;
  const mode = answer === 'yes' ? 'optin' : 'optout';
  if (tracker.options.mode !== mode)
    return error(
      `ERR CLIENT CACHING ${answer.toUpperCase()} is only valid when tracking is enabled in ${mode.toUpperCase()} mode.`,
    );
  tracker.hasException = true;
  return OK;
}

function trackingInfo(client: RedisClient): Reply {
  const { tracker } = client;
  const { mode = 'default', prefixes = [], isNoLoop = false } = tracker?.options ?? {};
  const flags = [tracker === null ? 'off' : 'on'];
  if (mode !== 'default') flags.push(mode);
  if (mode !== 'default' && tracker?.hasException === true)
    flags.push(mode === 'optin' ? 'caching-yes' : 'caching-no');
  if (isNoLoop) flags.push('noloop');
  if (tracker?.isRedirectBroken === true) flags.push('broken_redirect');
  return map(['flags', set(flags), 'redirect', redirectOf(client), 'prefixes', prefixes]);
}

export const trackingHandlers = {
  'client|tracking': tracking,
  'client|caching': caching,
  'client|getredir': redirectOf,
  'client|trackinginfo': trackingInfo,
} satisfies Handlers;
