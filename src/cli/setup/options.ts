/** The options of the commands that use a cluster's directory. This file does not load the X.509 library. */
import { InvalidArgumentError, Option, type Command } from 'commander';
import { addChangeOptions, type ChangeOptions } from '../program/change.ts';
import { addClusterOptions, jsonOption } from '../program/options.ts';
import { checkedAltName } from '../../operations/secure/hosts.ts';
import type { ServerOptions } from '../connection/servers.ts';

export const DEFAULT_DIRECTORY = 'kvraft-cluster';
const DEFAULT_DAYS = 365;

export interface ManagedOptions extends ServerOptions, ChangeOptions {
  readonly dir?: string;
}

export const directoryOption = (description: string): Option =>
  new Option('--dir <directory>', description).default(DEFAULT_DIRECTORY);

export const clusterDirectoryOption = (): Option =>
  new Option(
    '--dir <directory>',
    `directory that kvraft init --secure wrote (default: ${DEFAULT_DIRECTORY}, or that of the context)`,
  );

/** Adds the options of a command that reads a running cluster together with its directory. */
export const addListOptions = (command: Command): Command =>
  addClusterOptions(command).addOption(clusterDirectoryOption()).addOption(jsonOption());

/** Adds the options of a command that changes both. */
export const addManagedOptions = (command: Command): Command =>
  addChangeOptions(addClusterOptions(command).addOption(clusterDirectoryOption()));

export const altNameOption = (): Option =>
  new Option(
    '--alt-name <host>',
    'another name or address that clients connect to, such as that of a load balancer; can be repeated',
  ).argParser((text, earlier: readonly string[] | undefined) => [...(earlier ?? []), checkedAltName(text)]);

export const daysOption = (): Option =>
  new Option('--days <count>', 'number of days until certificates expire')
    .default(DEFAULT_DAYS)
    .argParser((text) => {
      if (!/^[1-9]\d{0,3}$/.test(text))
        throw new InvalidArgumentError('must be a whole number from 1 to 9999');
      return Number(text);
    });
