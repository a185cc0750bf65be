/** Compares edited copies of `deploy/` with the records, to show which changes the comparison detects. */
import assert from 'node:assert/strict';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { FileInterface } from './interface.ts';
import { answersOf, interfacesOf, lost, releases, THIS_BUILD } from './releases.ts';

/** Replaces the first occurrence of a text in a file below `deploy/`. */
export type Edit = readonly [file: string, from: string, to: string];

/** Describes the first recorded response that a checkout breaks. Returns an empty string if there is none. */
export async function firstBreak<Request>(
  asked: FileInterface<Request>,
  build = THIS_BUILD,
): Promise<string> {
  const answering = await asked.open({ build });
  // These responses depend only on the request, and most requests are in the records of several releases.
  const answers = new Map<string, unknown>();
  try {
    for (const release of releases.filter((each) => interfacesOf(each).includes(asked.name))) {
      for (const { request, answer } of answersOf(release, asked.name)) {
        const text = JSON.stringify(request);
        if (!answers.has(text)) answers.set(text, await answering.answer(request as Request));
        const faults = lost(answer, answers.get(text));
        if (faults.length > 0) return `release ${release}, ${text}: ${faults.join('\n')}`;
      }
    }
    return '';
  } finally {
    await answering.close?.();
  }
}

export async function firstBreakAfter<Request>(
  asked: FileInterface<Request>,
  [name, from, to]: Edit,
): Promise<string> {
  const copy = mkdtempSync(join(tmpdir(), 'kvraft-planted-'));
  try {
    cpSync(join(THIS_BUILD, 'deploy'), join(copy, 'deploy'), { recursive: true });
    const file = join(copy, 'deploy', name);
    const text = readFileSync(file, 'utf8');
    assert.ok(text.includes(from), `deploy/${name} no longer contains ${from}`);
    writeFileSync(
      file,
      text.replace(from, () => to),
    );
    return await firstBreak(asked, copy);
  } finally {
    rmSync(copy, { recursive: true });
  }
}
