import { elections } from './elections.ts';
import { figure8 } from './figure-8.ts';
import { machines } from './machines.ts';
import { majorities } from './majorities.ts';
import type { Scene } from './scene.ts';

/** The scenes, in the recommended order for newcomers to Raft. */
export const scenes: readonly Scene[] = [...majorities, ...elections, ...machines, figure8];
