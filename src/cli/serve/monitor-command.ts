import type { Command } from 'commander';
import { readConfig } from '../../server/config/config.ts';
import { startViewServer } from '../../server/runtime/view-server.ts';
import { rebuildExitCodes, withExitCodes } from '../program/help.ts';
import { createLogger } from '../terminal/logger.ts';
import { configOption, logLevelOption, parseServerId } from '../program/options.ts';
import { ownId } from '../../operations/config/own-id.ts';
import { die, stopOnSignals } from './process-lifecycle.ts';

interface MonitorOptions {
  readonly config: string;
  readonly logLevel: string;
  readonly rebuild: boolean;
}

export function registerMonitor(program: Command): void {
  withExitCodes(program.command('monitor'), rebuildExitCodes)
    .summary('run a view server')
    .description('run one monitor (view server) for the primary-backup engine')
    .argument('[id]', 'ID of the monitor; optional if the configuration has only one', parseServerId)
    .addOption(configOption())
    .option('--rebuild', 'start with empty data and fetch the views from the other monitors', false)
    .addOption(logLevelOption('info'))
    .action(async (id: number | undefined, options: MonitorOptions) => {
      const config = readConfig(options.config, { environment: process.env });
      const monitorId = id ?? (config.monitors.length > 1 ? ownId('monitor', config.monitors) : null);
      const logger = await createLogger({
        monitor: monitorId ?? config.monitors[0]?.id ?? 0,
        level: options.logLevel,
      });
      process.on('uncaughtException', (error) => die(logger, error));
      const runs = stopOnSignals(logger);
      const monitor = await startViewServer({
        config,
        monitorId,
        logger,
        rebuild: options.rebuild,
        onFatal: (error) => die(logger, error),
      });
      runs(monitor);
    });
}
