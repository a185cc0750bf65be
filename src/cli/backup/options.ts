/** The options of `kvraft backup`, `restore` and `undo` that select encryption keys, points in time and destinations. */
import { InvalidArgumentError, Option } from 'commander';
import type { Moment } from '../../client/index.ts';
import { isPosition } from '../../common/fatal-request.ts';
import { parseMoment } from '../keys/arguments.ts';
import { parseDatabase } from '../keys/key-naming.ts';
import type { Point } from '../../backup/archive/selection.ts';

const repeatable = (flags: string, description: string, variable: string): Option =>
  new Option(flags, `${description}; can be repeated`)
    .env(variable)
    .argParser((text, earlier: readonly string[] | undefined) => [...(earlier ?? []), text]);

export const recipientOption = (): Option =>
  repeatable('--recipient <recipient>', 'encrypt to this age public key', 'KVRAFT_BACKUP_RECIPIENTS');

export const recipientsFileOption = (): Option =>
  repeatable(
    '--recipients-file <file>',
    'encrypt to the public keys in this file',
    'KVRAFT_BACKUP_RECIPIENTS_FILE',
  );

export const identityOption = (): Option =>
  repeatable(
    '--identity <file>',
    'decrypt with the age secret keys in this file',
    'KVRAFT_BACKUP_IDENTITY_FILE',
  );

function parsePoint(text: string): Point {
  if (/^\d+\.\d+$/.test(text))
    throw new InvalidArgumentError(
      'write a clock time with a colon, as in 14:05Z, a Unix time after an @, and a duration with its unit',
    );
  return pointOf(parseMoment(text));
}

export function pointOf(moment: Moment): Point {
  if (typeof moment === 'number') return { by: 'version', value: moment };
  if (moment instanceof Date) return { by: 'timeMs', value: moment.getTime() };
  return { by: 'timeMs', value: Math.max(0, Date.now() - moment.ago), agoMs: moment.ago };
}

export const pointOption = (name: string, description: string): Option =>
  new Option(`${name} <version or time>`, description).argParser(parsePoint);

export const skipEntryOption = (): Option =>
  new Option(
    '--skip-entry <position>',
    'replay a continuous backup without this request, such as 4711:2:1; can be repeated',
  ).argParser((text, earlier: readonly string[] | undefined) => {
    if (isPosition(text)) return [...(earlier ?? []), text];
    throw new InvalidArgumentError(
      'use the position that kvraft restore or kvraft status printed, such as 4711:2:1',
    );
  });

export const fromClusterOption = (): Option =>
  new Option('--from-cluster <id>', 'select a cluster, if the continuous backup has several');

export const intoDatabaseOption = (description: string): Option =>
  new Option('--into-db <number>', description).argParser(parseDatabase);

export const allowMixingOption = (): Option =>
  new Option('--allow-mixing', 'bring back missing keys although that can strand the jobs of a queue');
