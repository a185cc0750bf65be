/** The prefix of the progress markers of loads (transfer/load.ts) and imports (import-notes.ts). */
export const LOAD_PREFIX = '.kvraft/load/';

/** The etcd id of the lease that expires the progress markers of imports: "kvraft" in ASCII, then 1. */
export const IMPORT_LEASE = 0x6b76_7261_6674_0001n;

/** True if the keys with this prefix can include hidden keys. */
export const mayHide = (prefix = ''): boolean => LOAD_PREFIX.startsWith(prefix);

/** True for an internal key, which is shown only if the requested prefix `asked` is itself internal. */
export const isHidden = (key: string, asked = ''): boolean =>
  key.startsWith(LOAD_PREFIX) && !asked.startsWith(LOAD_PREFIX);
