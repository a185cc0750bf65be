import type { Play } from '../play.ts';
import { library } from './player.ts';

export function titleOf({ script, seed }: Play): string {
  switch (script.kind) {
    case 'free':
      return `${script.servers} servers`;
    case 'scene':
      return library.value?.scenes.find(({ name }) => name === script.name)?.title ?? '';
    case 'scenario':
      return script.name;
    case 'world':
      return `Random simulation, seed ${seed}`;
  }
}

/** The label for each Raft role. */
export const roleWords = {
  leader: 'leader',
  candidate: 'candidate',
  'pre-candidate': 'pre-candidate',
  follower: 'follower',
} as const;
