import { Option, type Command } from 'commander';
import { InvalidArgumentError } from 'commander';
import { PORT_MAX } from '../server/config-listeners.ts';
import { listenOption } from './options.ts';

const parsePort = (text: string): number => {
  const port = Number(text);
  if (!/^\d{1,5}$/.test(text) || port < 1 || port > PORT_MAX)
    throw new InvalidArgumentError(`a port is a number from 1 to ${PORT_MAX}`);
  return port;
};

export function addPlaceOptions(command: Command): Command {
  const port = (flags: string, description: string): Option =>
    new Option(flags, description).argParser(parsePort);
  const listen = listenOption();
  listen.description = 'a further port for clients, as redirect:8100; may be repeated';
  return command
    .addOption(port('--client-port <port>', 'where clients connect'))
    .addOption(port('--log-port <port>', 'where the other servers connect'))
    .addOption(port('--rpc-port <port>', 'for typed clients alone'))
    .addOption(port('--memcached-port <port>', 'for clients of memcached'))
    .addOption(port('--http-port <port>', 'for HTTP'))
    .addOption(port('--etcd-port <port>', 'for clients of etcd'))
    .addOption(listen);
}
