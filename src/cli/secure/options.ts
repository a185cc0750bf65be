/** The options that `init --secure` and `cert` share. This file does not load the X.509 library. */
import { InvalidArgumentError, Option } from 'commander';
import { checkedAltName } from './hosts.ts';

export const DEFAULT_DIRECTORY = 'kvraft-cluster';
const DEFAULT_DAYS = 365;

export interface IssueOptions {
  readonly dir: string;
  readonly altName?: readonly string[];
  readonly days: number;
}

export const directoryOption = (description: string): Option =>
  new Option('--dir <directory>', description).default(DEFAULT_DIRECTORY);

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
