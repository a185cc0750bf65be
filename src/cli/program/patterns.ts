import type { Command } from 'commander';
import { reportNotice } from './errors.ts';

/** Before a command runs, prints a notice for each of its key prefixes that ends in `*`, which is probably meant as a wildcard. */
export function noticePatterns(_program: Command, command: Command): void {
  const given: unknown[] = [
    ...command.registeredArguments.map((argument, at): unknown =>
      ['prefix', 'folder'].includes(argument.name()) ? command.processedArgs[at] : null,
    ),
    ...command.options.map((option): unknown =>
      option.flags.endsWith('<prefix>') ? command.getOptionValue(option.attributeName()) : null,
    ),
  ];
  for (const prefix of given.flat()) {
    if (typeof prefix !== 'string' || !prefix.endsWith('*')) continue;
    const meant = JSON.stringify(prefix.replace(/\*+$/, ''));
    reportNotice(
      command,
      `* is not a wildcard in the prefix ${JSON.stringify(prefix)}; did you mean ${meant}?`,
    );
  }
}
