import { setTimeout as sleep } from 'node:timers/promises';
import type { Command } from 'commander';
import type { ClusterConfig } from '../server/config.ts';
import type { RunningServer } from '../server/server.ts';
import { ALONE, multiServerError, startAlone } from '../server/start-alone.ts';
import { startServer } from '../server/start-server.ts';
import { serverExitCodes, withExitCodes } from './help.ts';
import { logLevelOption } from './options.ts';
import { serve } from './serve.ts';

const POLL_MS = 10;

export function registerDev(program: Command): void {
  withExitCodes(program.command('dev'), serverExitCodes)
    .summary('run a dev server')
    .description(
      'run a single development server that accepts local connections and stores its data in ./data',
    )
    .addOption(logLevelOption('warn'))
    .action(({ logLevel }: { logLevel: string }) =>
      serve(ALONE, logLevel, async (incarnation) => {
        const { config, server } = await startAlone({ environment: process.env }, (config) =>
          startServer({ config, serverId: ALONE, rebuild: false, ...incarnation }),
        );
        const fault = multiServerError(config, server.status());
        if (fault !== null) incarnation.onFatal(fault);
        void greet(config, server);
        return server;
      }),
    );
}

/** Prints connection instructions once the server is ready. */
async function greet(config: ClusterConfig, server: RunningServer): Promise<void> {
  while (server.status().leaderId !== ALONE) await sleep(POLL_MS);
  const portOf = (protocol: string): number =>
    config.servers[0]?.listeners.find((listener) => listener.protocol === protocol)?.port ?? 0;
  const ca = config.tls?.ca;
  console.log(`kvraft is running at localhost:${portOf('text')}, data in ${config.path}. In another shell, try:
  export KVRAFT_SERVERS=localhost:${portOf('text')}${ca === undefined ? '' : ` KVRAFT_CA=${ca}`}
  npx kvraft put greeting hello
  curl ${ca === undefined ? 'http' : `--cacert ${ca} https`}://localhost:${portOf('http')}/v1/keys/greeting
or open ${ca === undefined ? 'http' : 'https'}://localhost:${portOf('http')} in a browser.
Redis clients connect to ${ca === undefined ? 'redis' : 'rediss'}://localhost:${portOf('redis')}. Ctrl-C stops it.`);
}
