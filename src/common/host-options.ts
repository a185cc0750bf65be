import dns from 'node:dns';
import { HostLookup } from '../base/host-lookup.ts';
import { nodeClock } from '../base/node-clock.ts';

const hosts = new HostLookup((name, options, answer) => dns.lookup(name, options, answer), nodeClock);

/** The `node:net` `connect` options shared by servers, clients and testers. */
export const hostOptions = {
  lookup: hosts.lookup,
  /** How long to try one address of a host before the next. Node's default of 250 ms is too short for distant hosts. */
  autoSelectFamilyAttemptTimeout: 1_000,
} as const;
