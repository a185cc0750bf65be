/** The options of `kvraft export redis`. */
import type { RedisOptions } from '../options.ts';

export interface RedisExportOptions extends RedisOptions {
  readonly follow?: true;
  readonly overwrite?: true;
  readonly force?: true;
  readonly shared?: true;
}
