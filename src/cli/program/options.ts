import { InvalidArgumentError, Option, type Command } from 'commander';
import { DURATION_RULE, parseDuration as readDuration } from '../../common/input/parse-duration.ts';
import { parseListen, PORT_MAX, type ListenerConfig } from '../../server/config/listeners.ts';
import { textDialectNames } from '../../server/protocols/text/wire/text-dialects.ts';
import { DEFAULT_CONFIG, impliedConfig } from '../../operations/config/layout.ts';

/** The `--config` option, shared by all commands that read a configuration. */
export const configOption = (): Option =>
  new Option('-c, --config <file>', 'cluster configuration file')
    .default(impliedConfig(process.env) ?? DEFAULT_CONFIG)
    .env('KVRAFT_CONFIG');

/** Refuses `--servers` with the reason, in a command that works on the files of one server. */
export const noServersOption = (): Option =>
  new Option('-s, --servers <host:port,…>').hideHelp().argParser(() => {
    throw new InvalidArgumentError(
      "This command changes one server's files: run it in that server's directory or container, without --servers.",
    );
  });

/** Adds the options that tell a command how to reach the cluster. */
export const addClusterOptions = (command: Command): Command =>
  command
    .addOption(
      new Option(
        '-s, --servers <host:port,…>',
        'servers to connect to; the others are discovered automatically (default: localhost:8000, if no configuration is found)',
      ).conflicts('config'),
    )
    .option(
      '-c, --config <file>',
      'cluster configuration file (default: KVRAFT_SERVERS, then KVRAFT_CONFIG, then config.json, then the current context)',
    )
    .addOption(
      new Option('--context <name>', "context, or a client's directory (env: KVRAFT_CONTEXT)").conflicts(
        'config',
      ),
    )
    .option('--ca <file>', 'CA certificate for TLS (env: KVRAFT_CA)')
    .option('--cert <file>', 'client certificate, if the servers require one (env: KVRAFT_CERT)')
    .option('--key <file>', 'private key of the client certificate (env: KVRAFT_KEY)');

export const jsonOption = (): Option => new Option('--json', 'print the result as JSON');

/** The `--dialect` option, which applies to servers without a configured dialect. */
export const dialectOption = (): Option =>
  new Option('--dialect <name>', 'text protocol dialect for ClientPorts without a configured one').choices(
    textDialectNames,
  );

/** The `--log-level` option of the commands that run servers. */
export const logLevelOption = (fallback: string): Option =>
  new Option('--log-level <level>', 'minimum level to log to standard error')
    .choices(['debug', 'info', 'warn', 'error'])
    .default(fallback)
    .env('KVRAFT_LOG_LEVEL');

/** The `--listen` option, which can be repeated. */
export const listenOption = (): Option =>
  new Option(
    '--listen <name:port>',
    'serve clients on an additional port, such as redirect:8100, to which other servers never redirect; can be repeated',
  )
    .default([])
    .argParser((text: string, earlier: readonly ListenerConfig[]) => {
      const listener = parseListen(text);
      if (typeof listener === 'string') throw new InvalidArgumentError(listener);
      return [...earlier, listener];
    });

export function parsePort(text: string): number {
  const port = Number(text);
  if (/^\d{1,5}$/.test(text) && port >= 1 && port <= PORT_MAX) return port;
  throw new InvalidArgumentError(`must be a port number from 1 to ${PORT_MAX}`);
}

export function parseServerId(text: string): number {
  if (!/^\d{1,5}$/.test(text)) throw new InvalidArgumentError('a server ID must be a number');
  return Number(text);
}

/** Parses a count or a seed. */
export function parseCount(text: string): number {
  if (!/^\d{1,15}$/.test(text)) throw new InvalidArgumentError('must be a whole number of at most 15 digits');
  return Number(text);
}

export function parsePositive(text: string): number {
  const value = Number(text);
  if (!(value > 0 && value < Infinity)) throw new InvalidArgumentError('must be a number greater than 0');
  return value;
}

/** An option that parses a duration into milliseconds. */
export function durationOption(flags: string, description: string, fallback?: string): Option {
  const option = new Option(flags, description).argParser(parseDuration);
  return fallback === undefined ? option : option.default(parseDuration(fallback), fallback);
}

/** Parses a duration such as `1h30m` into milliseconds. */
export function parseDuration(text: string): number {
  const milliseconds = readDuration(text);
  if (milliseconds === null) throw new InvalidArgumentError(DURATION_RULE);
  return milliseconds;
}
