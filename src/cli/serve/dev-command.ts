import type { Command } from 'commander';
import { clientFiles } from '../../server/config/security.ts';
import type { ClusterConfig } from '../../server/config/config.ts';
import { ALONE } from '../../server/config/plain-config.ts';
import type { RunningServer } from '../../server/runtime/setup.ts';
import { localSettings, SingleServer } from '../../server/runtime/single-server.ts';
import { firstSteps } from './first-steps.ts';
import { serverExitCodes, withExitCodes } from '../program/help.ts';
import { imageLayout } from '../../operations/config/layout.ts';
import { imageSource } from '../../operations/image/single-server.ts';
import { singleSource } from '../../operations/serve/launch.ts';
import { logLevelOption } from '../program/options.ts';
import { variablesText } from '../../operations/config/printed-commands.ts';
import { poll } from '../../base/retry.ts';
import { serve } from './serve.ts';

const POLL_MS = 10;

export function registerDev(program: Command): void {
  withExitCodes(program.command('dev'), serverExitCodes)
    .summary('run a dev server')
    .description(
      'run a single development server that accepts local connections and stores its data in ./data',
    )
    .option('--sentinel', 'answer as a Redis Sentinel on port 26379, instead of on the Redis port')
    .addOption(logLevelOption('warn'))
    .action(async ({ logLevel, sentinel = false }: { logLevel: string; sentinel?: boolean }) => {
      const environment = process.env;
      const image = imageLayout(environment);
      const source =
        image === null
          ? singleSource(new SingleServer(localSettings({ environment, usesDefaultPorts: true, sentinel })))
          : imageSource(image, { environment, sentinel, staysAlone: true });
      const server = await serve(source, { logLevel });
      void greet(source.config.config, server);
    });
}

/** Prints connection instructions once the server is ready. */
async function greet(config: ClusterConfig, server: RunningServer): Promise<void> {
  await poll(() => server.status().leaderId === ALONE, { delayMs: POLL_MS });
  const address = `localhost:${config.servers[0]?.clientPort}`;
  const { ca, cert, key } = (config.tls && clientFiles(config.tls)) ?? {};
  const variables = variablesText({
    KVRAFT_SERVERS: address,
    ...(ca !== undefined && { KVRAFT_CA: ca }),
    ...(cert !== undefined && key !== undefined && { KVRAFT_CERT: cert, KVRAFT_KEY: key }),
  });
  const lines = [
    `kvraft is running at ${address}, data in ${config.path}. In another shell, try:`,
    `  export ${variables.trimEnd()}`,
    '  npx kvraft put greeting hello',
    ...firstSteps([{ host: 'localhost', listeners: server.status().listeners }], config.tls),
    'Ctrl-C stops the server.',
  ];
  console.log(lines.join('\n'));
}
