import { mkdirSync, mkdtempSync, readFileSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { root } from './root.ts';

/** What stands in documents between fences of one language. */
export function blocks(language: string, ...documents: string[]): string[] {
  return documents.flatMap((document) =>
    [...readFileSync(join(root, document), 'utf8').matchAll(/^```(\w+)\n([\s\S]*?)^```$/gm)]
      .filter(([, name]) => name === language)
      .map(([, , block = '']) => block),
  );
}

/** Makes a project in which kvraft is installed; gives its folder. */
export function createProject(): string {
  const project = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  mkdirSync(join(project, 'node_modules'));
  symlinkSync(root, join(project, 'node_modules', 'kvraft'));
  return project;
}
