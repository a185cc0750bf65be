/** Runs `kvraft export redis`. Import this module on demand: in kvraft-client, it is empty. */
import type { Command } from 'commander';
import { connectorOf } from '../connection/connector.ts';
import { connectBy, connectWhenReachable } from '../connection/one-shot-session.ts';
import { createReporter } from '../program/reporter.ts';
import { exportRedis } from '../../migration/redis/export/export-redis.ts';
import type { RedisExportOptions } from '../../migration/redis/export/options.ts';
import { EXPORT_CLIENT_NAME, RedisConnection } from '../../migration/redis/redis-connection.ts';
import { withPasswords } from './redis-options.ts';
import { untilStopped } from './until-stopped.ts';

export interface RedisExportFlags extends RedisExportOptions {
  readonly quiet?: true;
}

export async function runRedisExport(
  url: string,
  options: RedisExportFlags,
  command: Command,
): Promise<void> {
  const connection = new RedisConnection(url, withPasswords(options), EXPORT_CLIENT_NAME);
  const closing = new AbortController();
  const run = (stopped: AbortSignal, cancelDeadline: () => void): Promise<void> =>
    exportRedis(connection, options, {
      stopped,
      closed: closing.signal,
      cancelDeadline,
      connectFirst: () => (options.follow ? connectWhenReachable : connectBy)(command, stopped),
      connector: connectorOf(command),
      reporter: createReporter({ quiet: options.quiet }, ''),
    });
  const close = (): void => {
    closing.abort();
    connection.close();
  };
  const advice = `run the export again${options.follow ? '; to switch, stop the writers and then press Ctrl-C' : ''}`;
  await untilStopped({ run, close, advice });
}
