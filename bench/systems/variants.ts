import { existsSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import type { SystemName } from '../load/job.ts';
import { outputOf } from './server-process.ts';
import type { SystemSetup } from './system.ts';

/** Another way to run kvraft's servers, which takes turns with the main one: an earlier build, or another Node.js. */
export interface Variant {
  /** `baseline`, or `node-` and a version. */
  readonly name: string;
  readonly setup: Pick<SystemSetup, 'checkout' | 'node'>;
}

/** A system, or a variant of it, such as `kvraft-redis@baseline`. */
export type Contender = SystemName | `${SystemName}@${string}`;

export type ByContender<T> = { [name in SystemName]?: T } & { [name: `${string}@${string}`]: T };

export const contenderOf = (system: SystemName, variant?: Variant): Contender =>
  variant === undefined ? system : `${system}@${variant.name}`;

/** Resolves the path of a `node` program. Throws if there is none. */
export function nodeProgram(path: string): string {
  const file = resolve(path);
  if (basename(file) === 'node' && existsSync(file)) return file;
  throw new Error(`${path} is not a program named node`);
}

/** A version such as `v26.15.1`. */
export const nodeVersion = (node = 'node'): string => outputOf(node, '--version')?.trim() ?? 'unknown';

export const nodeVariantName = (version: string): string => `node-${version.replace(/^v/, '')}`;

export function variantsOf(baseline: string | undefined, otherNodes: readonly string[]): Variant[] {
  if (baseline !== undefined && !existsSync(join(baseline, 'bin', 'kvraft.js')))
    throw new Error(`${baseline} is not a checkout of kvraft`);
  return [
    ...(baseline === undefined ? [] : [{ name: 'baseline', setup: { checkout: baseline } }]),
    ...otherNodes.map((node) => ({ name: nodeVariantName(nodeVersion(node)), setup: { node } })),
  ];
}
