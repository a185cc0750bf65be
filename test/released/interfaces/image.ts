import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setOf, type FileInterface } from './interface.ts';

const wordsOf = (text: string): string[] =>
  text.startsWith('[') ? (JSON.parse(text) as string[]) : text.split(/\s+/);

/** A command in shell form stays a string, because it handles arguments and signals differently. */
const commandOf = (text = ''): unknown => (text.startsWith('[') ? JSON.parse(text) : text);

/** The effect of each instruction, given the arguments of all its occurrences. */
const effects = {
  ENV: (all) => Object.fromEntries(all.flatMap(wordsOf).map((pair) => pair.split(/=(.*)/, 2))) as object,
  // A list, which cannot grow: a new volume would take files out of the directories that users mount.
  VOLUME: (all) => all.flatMap(wordsOf).sort(),
  EXPOSE: (all) => setOf(all.flatMap(wordsOf)),
  USER: (all) => all.at(-1) ?? 'root',
  WORKDIR: (all) => all,
  ENTRYPOINT: (all) => commandOf(all.at(-1)),
  CMD: (all) => commandOf(all.at(-1)),
  HEALTHCHECK: (all) => commandOf(all.at(-1)?.replace(/.*\bCMD\s+/, '')),
} satisfies Record<string, (all: readonly string[]) => unknown>;

type Instruction = keyof typeof effects;

/** What the last stage of the Dockerfile declares. `test/process/packaging/` builds and runs the image. */
export const image: FileInterface<Instruction> = {
  name: 'image',
  users: 'containers that run the image',
  requests: () => Object.keys(effects) as Instruction[],
  open({ build }) {
    const dockerfile = readFileSync(join(build, 'deploy', 'Dockerfile'), 'utf8');
    const stage = dockerfile
      .replaceAll(/^\s*#.*\n|\\\n/gm, '')
      .split(/^FROM /im)
      .at(-1)!;
    return {
      answer(instruction) {
        const lines = stage.matchAll(new RegExp(`^ *${instruction} (.*)`, 'gim'));
        return effects[instruction](Array.from(lines, ([, text = '']) => text.trim()));
      },
    };
  },
};
