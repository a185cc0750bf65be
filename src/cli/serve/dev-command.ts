import type { Command } from 'commander';
import { clientFiles } from '../../server/config/security.ts';
import type { ClusterConfig } from '../../server/config/config.ts';
import type { RunningServer, ServerIncarnation } from '../../server/runtime/server.ts';
import { ALONE, multiServerError, startAlone } from '../../server/runtime/start-alone.ts';
import { startServer } from '../../server/runtime/start-server.ts';
import { firstSteps } from './first-steps.ts';
import { serverExitCodes, withExitCodes } from '../program/help.ts';
import { imageLayout } from '../../operations/config/layout.ts';
import { preparePassword } from '../../operations/image/password.ts';
import { prepareSingle } from '../../operations/image/single-server.ts';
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
    .action(({ logLevel, sentinel = false }: { logLevel: string; sentinel?: boolean }) =>
      serve(ALONE, logLevel, async (incarnation) => {
        const { config, server } = await start(incarnation, sentinel);
        const fault = multiServerError(config, server.status());
        if (fault !== null) incarnation.onFatal(fault);
        void greet(config, server);
        return server;
      }),
    );
}

/** In the container image, the server must accept connections through published ports, and the health check must find it. */
async function start(
  incarnation: ServerIncarnation,
  sentinel: boolean,
): Promise<{ readonly config: ClusterConfig; readonly server: RunningServer }> {
  const environment = process.env;
  const setup = { serverId: ALONE, rebuild: false, ...incarnation };
  const image = imageLayout(environment);
  if (image === null)
    return startAlone({ environment, usesDefaultPorts: true, sentinel }, (config) =>
      startServer({ config, ...setup }),
    );
  const startWithPassword = preparePassword(environment);
  const config = prepareSingle(image, { environment }, sentinel);
  const server = await startWithPassword(incarnation.logger, (closing) =>
    startServer({ config, ...setup, ...closing }),
  );
  return { config, server };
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
