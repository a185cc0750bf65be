import { ARGUMENTS_SHARE_MAX } from '../redis-block.ts';
import type { RedisSetup } from './redis-client.ts';

/** A command is read in parts, and could not be completed if it took all memory for requests. */
const IN_FLIGHT_SHARE_MAX = 3 / 4;

/** How an error reply names each limit on the size of a command. */
const LIMIT_NAMES = {
  redisCommandBytesMax: 'redisCommandBytesMax',
  redisRequestMemoryBytesMax: 'a quarter of redisRequestMemoryBytesMax',
  connectionBuffers: "this server's memory is too small for redisCommandBytesMax",
} as const;

const inFlightShare = ({ admission }: RedisSetup): number =>
  Math.floor(IN_FLIGHT_SHARE_MAX * admission.inFlightBytesMax);

/** The size limit of a command or MULTI block: the cluster's setting, or less if a server has little memory. */
export function commandBytesMax(setup: RedisSetup): number {
  const { redisCommandBytesMax, redisRequestMemoryBytesMax } = setup.service.store.settings;
  return Math.min(
    redisCommandBytesMax,
    inFlightShare(setup),
    Math.floor(ARGUMENTS_SHARE_MAX * redisRequestMemoryBytesMax),
  );
}

/** The limit that determines `commandBytesMax`. */
export function commandLimit(setup: RedisSetup): keyof typeof LIMIT_NAMES {
  const bytesMax = commandBytesMax(setup);
  if (bytesMax === setup.service.store.settings.redisCommandBytesMax) return 'redisCommandBytesMax';
  return bytesMax === inFlightShare(setup) ? 'connectionBuffers' : 'redisRequestMemoryBytesMax';
}

/** Names what an operator has to raise to allow larger commands. */
export const commandLimitName = (setup: RedisSetup): string => LIMIT_NAMES[commandLimit(setup)];
