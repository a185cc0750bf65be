/** Rewrites random commands to use sizes at which kvraft stores data differently. */
import type { Prng } from '#dist/base/prng.js';
import { keysOf } from '#dist/state/redis/command.js';
import { PAGE_BYTES } from '#dist/state/pages/string-pages.js';
import { findCommand } from '#dist/state/redis/table.js';
import type { Args, Step } from './endpoints.ts';

/** The generator's small offsets surround the end of a page if they start here. */
const SHIFT_BYTES = 3 * PAGE_BYTES - 2;

/** Pads every key to 8 KiB. */
export const withLongKeys = (steps: readonly Step[]): Step[] =>
  steps.map((step) =>
    step.map((args) => {
      const command = findCommand(args);
      const keys = command === null || !('keys' in command) ? [] : keysOf(command, args);
      return args.map((arg) =>
        /^[a-z]\d$/.test(arg) && keys.includes(arg) ? arg.padStart(8_192, '/') : arg,
      );
    }),
  );

/** Makes many strings longer than three pages, and moves most offsets there. LCS would take too long, and is left out. */
export const withLargeStrings = (steps: readonly Step[], prng: Prng): Step[] =>
  steps.map((step) =>
    step.map((args) => {
      // A script has the command among its arguments.
      const lcs = args.findIndex((arg) => arg.toLowerCase() === 'lcs');
      if (lcs >= 0) return ['strlen', args[lcs + 1] ?? ''];
      return prng.chance(0.8) ? shifted(args) : args;
    }),
  );

function shifted(args: Args): Args {
  const name = args[0]?.toLowerCase() ?? '';
  const isBits = /^([gs]etbit|bitfield.*)$/.test(name) || args.at(-1)?.toLowerCase() === 'bit';
  const isOffset = (at: number): boolean => {
    if (name.startsWith('bitfield')) return /^[iu]\d+$/.test(args[at - 1] ?? '');
    if (/^(setrange|[gs]etbit)$/.test(name)) return at === 2;
    return name === 'bitpos' ? at > 2 : /^(getrange|substr|bitcount)$/.test(name) && at > 1;
  };
  return args.map((arg, at) => {
    if (name === 'set' && at === 2) return arg.padStart(SHIFT_BYTES + 4, 'large\0');
    return isOffset(at) && /^\d{1,3}$/.test(arg) ? String(Number(arg) + SHIFT_BYTES * (isBits ? 8 : 1)) : arg;
  });
}
