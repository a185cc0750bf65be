import type { RedisSetup } from './redis-client.ts';

/** A command is read in parts, and could not be completed if it took all memory for requests. */
const IN_FLIGHT_SHARE_MAX = 3 / 4;
/** Every server decodes a command before it can charge it to the request's memory. */
const REQUEST_SHARE_MAX = 1 / 4;

/** The size limit of a command or MULTI block: the cluster's setting, or less if a server has little memory. */
export function commandBytesMax({ service, admission }: RedisSetup): number {
  const { redisCommandBytesMax, redisRequestMemoryBytesMax } = service.store.settings;
  return Math.floor(
    Math.min(
      redisCommandBytesMax,
      IN_FLIGHT_SHARE_MAX * admission.inFlightBytesMax,
      REQUEST_SHARE_MAX * redisRequestMemoryBytesMax,
    ),
  );
}

/** The limit that determines `commandBytesMax`. */
export const commandLimit = (setup: RedisSetup): 'redisCommandBytesMax' | 'redisRequestMemoryBytesMax' =>
  commandBytesMax(setup) < setup.service.store.settings.redisCommandBytesMax
    ? 'redisRequestMemoryBytesMax'
    : 'redisCommandBytesMax';

/** Names what an operator has to raise to allow larger commands. */
export const commandLimitName = (setup: RedisSetup): string =>
  commandLimit(setup) === 'redisCommandBytesMax'
    ? 'redisCommandBytesMax'
    : "the server's memory is too small for redisCommandBytesMax";
