/** The part of the input module that needs a file system. */
import { existsSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { resolve } from 'node:path';
import { decodePem } from './pem.ts';
import { trimWord } from './words.ts';

/** Trims a path, unless it exists as written. A relative path is looked up in `directory`. */
export function trimPath(path: string, directory = ''): string {
  const trimmed = trimWord(path);
  return trimmed === path || existsSync(resolve(directory, path)) ? path : trimmed;
}

/** Interprets the path in an option or variable of a command. Shells do not expand `~` in `--ca=~/ca.pem`, or between quotes. */
export function commandPath(text: string): string {
  const path = trimPath(text);
  return /^~[/\\]/.test(path) && !existsSync('~') ? homedir() + path.slice(1) : path;
}

/** Reads certificates or a key. Throws if the file is unreadable, or has an unsupported encoding. */
export const readPem = (file: string): Buffer => Buffer.from(decodePem(file, readFileSync(file)));
