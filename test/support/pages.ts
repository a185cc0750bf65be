import { mkdirSync, mkdtempSync, readFileSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { root } from './root.ts';

/** The fenced code blocks of one language in the given documents. */
export function blocks(language: string, ...documents: string[]): string[] {
  return documents.flatMap((document) =>
    [...readFileSync(join(root, document), 'utf8').matchAll(/^```(\w+)\n([\s\S]*?)^```$/gm)]
      .filter(([, name]) => name === language)
      .map(([, , block = '']) => block),
  );
}

/** Creates a project that links to this checkout as `kvraft`, and returns its directory. */
export function createProject(): string {
  const project = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  mkdirSync(join(project, 'node_modules'));
  symlinkSync(root, join(project, 'node_modules', 'kvraft'));
  return project;
}
