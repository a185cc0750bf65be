import { elections } from './elections.ts';
import { figure8 } from './figure-8.ts';
import { machines } from './machines.ts';
import { majorities } from './majorities.ts';
import type { Scene } from './scene.ts';

/** In the order in which somebody who is new to Raft should see them. */
export const scenes: readonly Scene[] = [...majorities, ...elections, ...machines, figure8];
