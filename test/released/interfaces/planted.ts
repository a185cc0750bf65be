/** Compares edited copies of `deploy/` with the records, to show which changes the comparison detects. */
import assert from 'node:assert/strict';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { FileInterface } from './interface.ts';
import { root } from '../../support/root.ts';
import { lost } from './lost.ts';
import { answersOf, interfacesOf, releases } from './records.ts';

/** Replaces the first occurrence of a text in a file below `deploy/`. */
export type Edit = readonly [file: string, from: string, to: string];

/** Describes the first recorded response that a checkout breaks. Returns an empty string if there is none. */
export async function firstBreak<Request>(asked: FileInterface<Request>, build = root): Promise<string> {
  const answering = await asked.open({ build });
  try {
    for (const release of releases.filter((each) => interfacesOf(each).includes(asked.name))) {
      for (const { request, answer } of answersOf(release, asked.name)) {
        const faults = lost(answer, await answering.answer(request as Request));
        if (faults.length > 0) return `release ${release}, ${JSON.stringify(request)}: ${faults.join('\n')}`;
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
    cpSync(join(root, 'deploy'), join(copy, 'deploy'), { recursive: true });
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
