import { warningOfEvictions as warningOf } from '../../api/transfer/evictions.ts';
import type { Client } from '../../client/index.ts';
import { keyStoreOf } from '../../client/key-store.ts';

const warn = (warning: string): void => console.error(`kvraft: warning: ${warning}; see kvraft quota list`);

/** Runs a command that copies data into the cluster, and prints what quotas have evicted, even if the user has ended it. */
export const warningOfEvictions = <T>(
  client: Client,
  copy: () => Promise<T>,
  isRestoring = false,
): Promise<T> => warningOf(keyStoreOf(client, new AbortController().signal), copy, warn, isRestoring);
