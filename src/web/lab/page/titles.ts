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
      return `World ${seed}`;
  }
}

/** What a server is doing, in words. */
export const roleWords = {
  leader: 'leads',
  candidate: 'asks for votes',
  'pre-candidate': 'asks whether it could win',
  follower: 'follows',
} as const;
