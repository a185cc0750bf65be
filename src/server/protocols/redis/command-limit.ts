import type { RedisSetup } from './redis-client.ts';

/** A command is read in parts, and could not be completed if it took all memory for requests. */
const IN_FLIGHT_SHARE_MAX = 3 / 4;

/** The size limit of a command or MULTI block: the cluster's setting, or less on a server with little memory. */
export const commandBytesMax = ({ service, admission }: RedisSetup): number =>
  Math.min(
    service.store.settings.redisCommandBytesMax,
    Math.floor(IN_FLIGHT_SHARE_MAX * admission.inFlightBytesMax),
  );

/** Names what an operator has to raise to allow larger commands. */
export const commandLimitName = (setup: RedisSetup): string =>
  commandBytesMax(setup) < setup.service.store.settings.redisCommandBytesMax
    ? "the server's memory is too small for redisCommandBytesMax"
    : 'redisCommandBytesMax';
