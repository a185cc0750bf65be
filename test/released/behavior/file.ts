/** The record is JSON, compressed with Brotli. It contains the encoded log commands, so checking it needs no generator. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib';
import { RELEASE } from '#dist/common/releases.js';
import { root } from '../../support/root.ts';
import type { Outcome } from './observer.ts';

export interface Step extends Outcome {
  /** The encoded log command, with one character per byte. */
  readonly command: string;
  readonly stampMs: number;
  readonly beginsEntry: boolean;
  /** The index of the log entry, which seeds random commands. */
  readonly index: number;
}

export interface BehaviorRecord {
  /** The names in the release's command table. */
  readonly commands: readonly string[];
  /** Each log starts from an empty state. */
  readonly logs: Readonly<Record<string, readonly Step[]>>;
}

const pathOf = (release: number): string =>
  join(root, 'test', 'released', String(release), 'redis-behavior.json.br');

/** A release is recorded before its commit is known, so the newest record counts as soon as it exists. */
export const isRecorded = (release: number): boolean => release < RELEASE || existsSync(pathOf(release));

export const readRecord = (release: number): BehaviorRecord =>
  JSON.parse(brotliDecompressSync(readFileSync(pathOf(release))).toString()) as BehaviorRecord;

export const writeRecord = (release: number, record: BehaviorRecord): void =>
  writeFileSync(pathOf(release), brotliCompressSync(JSON.stringify(record)));
