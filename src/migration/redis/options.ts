/** The options of the import, and those that the export shares. */

export interface RedisOptions {
  readonly timeout: number;
  readonly db?: readonly number[];
  /** Applies if the URL has no password. */
  readonly defaultPassword?: string;
  readonly redisCa?: string;
  readonly redisCert?: string;
  readonly redisKey?: string;
  readonly sentinelUser?: string;
  readonly sentinelPassword?: string;
  readonly sentinelTls?: 'on' | 'off';
  readonly sentinelCa?: string;
  readonly sentinelCert?: string;
  readonly sentinelKey?: string;
}

export interface ImportOptions extends RedisOptions {
  readonly existing: 'keep' | 'replace';
  readonly deleteOthers?: true;
  readonly follow?: true;
  readonly ignoreWrites?: readonly string[];
  readonly startOver?: true;
}
