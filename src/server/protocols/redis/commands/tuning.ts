/**
 * The parameters that have no effect in kvraft, but that a directive or CONFIG SET can set. Names are separated by white space, and a `*`
 * stands for any text.
 */
import { matchesGlob } from '../../../../base/glob.ts';

export const INTERNALS = `hash-max-* hash-seed list-max-* list-compress-depth set-max-* zset-max-* stream-* hll-sparse-max-bytes array-*
  vset-* lazyfree-* active-* activedefrag activerehashing jemalloc-bg-thread hz dynamic-hz lfu-* maxmemory-samples
  maxmemory-eviction-tenacity io-threads io-threads-do-reads events-per-io-thread prefetch-batch-max-size lookahead key-memory-histograms
  lua-replicate-commands mptcp max-new-* repl-*`;

export const FILE_TUNING = `appendfsync no-appendfsync-on-rewrite aof-* auto-aof-* rdb-* rdbchecksum rdbcompression
  stop-writes-on-bgsave-error sanitize-dump-payload key-load-delay loading-process-events-interval-bytes`;

/** A client can notice that these have no effect. Earlier versions accepted them, so programs depend on that. */
const NOTICEABLE =
  'appendonly save lua-time-limit busy-reply-threshold latency-tracking* tcp-backlog tcp-keepalive';

function among(names: string): (name: string) => boolean {
  const patterns = names.split(/\s+/);
  return (name) => patterns.some((pattern) => matchesGlob(pattern, name));
}

/** Whether a parameter only tunes how Redis does its work. */
export const isTuning = among(`${INTERNALS} ${FILE_TUNING}`);

export const isNoticeable = among(NOTICEABLE);
