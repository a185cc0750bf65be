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

/** An instruction of the default image, or of a named target. */
type Request = Instruction | `redis ${Instruction}`;

/** The text of a stage, after that of the stages on which it is based. Without a name, it is the last stage. */
function stageOf(stages: readonly string[], name?: string): string {
  const stage =
    name === undefined ? stages.at(-1) : stages.find((each) => /^\S+ AS (\S+)/i.exec(each)?.[1] === name);
  return stage === undefined ? '' : stageOf(stages, stage.split(/\s/)[0]) + stage;
}

/** What the Dockerfile declares for its images. `test/process/packaging/` builds and runs them. */
export const image: FileInterface<Request> = {
  name: 'image',
  users: 'containers that run the image',
  requests: () => (Object.keys(effects) as Instruction[]).flatMap((each) => [each, `redis ${each}` as const]),
  open({ build }) {
    const dockerfile = readFileSync(join(build, 'deploy', 'Dockerfile'), 'utf8');
    const stages = dockerfile.replaceAll(/^\s*#.*\n|\\\n/gm, '').split(/^FROM /im);
    return {
      answer(request) {
        const [instruction, target] = request.split(' ').reverse() as [Instruction, string?];
        const lines = stageOf(stages, target).matchAll(new RegExp(`^ *${instruction} (.*)`, 'gim'));
        return effects[instruction](Array.from(lines, ([, text = '']) => text.trim()));
      },
    };
  },
};
