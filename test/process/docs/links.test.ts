import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { test } from 'node:test';
import { root } from '../../support/root.ts';

/** Directories of installed, generated or stored files. */
const SKIPPED = /^(\..*|node_modules|dist|data)$/;

function filesBelow(directory: string): string[] {
  return readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (!entry.isDirectory()) return [path];
    return SKIPPED.test(entry.name) ? [] : filesBelow(path);
  });
}

const files = filesBelow(root);
const pages = files.filter((file) => file.endsWith('.md'));

const withoutCodeBlocks = (page: string): string =>
  readFileSync(page, 'utf8').replaceAll(/^ *```.*?^ *```$/gms, '');

/** The anchors that GitHub generates for the headings of a page. */
function anchorsOf(page: string): Set<string> {
  const anchors = new Set<string>();
  for (const [, heading = ''] of withoutCodeBlocks(page).matchAll(/^#+ (.+)$/gm)) {
    const slug = heading
      .toLowerCase()
      .replaceAll(/\]\(.*?\)|[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-');
    let anchor = slug;
    for (let repeat = 1; anchors.has(anchor); repeat++) anchor = `${slug}-${repeat}`;
    anchors.add(anchor);
  }
  return anchors;
}

interface Link {
  /** The target as it is written. */
  readonly target: string;
  readonly file: string;
  readonly anchor: string | undefined;
}

function linkTo(target: string, directory: string, page = ''): Link {
  const [path = '', anchor] = target.split('#');
  return { target, file: path === '' ? page : join(directory, path), anchor };
}

/** The relative links and images of a page. */
function linksOf(page: string): Link[] {
  const text = withoutCodeBlocks(page).replaceAll(/`[^`]*`/g, '');
  return [...text.matchAll(/\]\(([^\s)]+)\)/g)]
    .map(([, target = '']) => target)
    .filter((target) => !/^[a-z]+:/.test(target))
    .map((target) => linkTo(target, dirname(page), page));
}

const isBroken = ({ file, anchor }: Link): boolean =>
  !existsSync(file) || (anchor !== undefined && file.endsWith('.md') && !anchorsOf(file).has(anchor));

const brokenIn = (file: string, links: readonly Link[]): string[] =>
  links.filter(isBroken).map(({ target }) => `${relative(root, file)}: ${target}`);

test('every relative link in a Markdown file points to an existing file and heading', () => {
  assert.ok(pages.flatMap(linksOf).length > 100);
  assert.deepEqual(
    pages.flatMap((page) => brokenIn(page, linksOf(page))),
    [],
  );
});

test('every manual page that a message, comment or script names exists', () => {
  const sources = files.filter((file) => /^(src|scripts|deploy|bench|examples)\b/.test(relative(root, file)));
  const broken = sources.flatMap((file) => {
    const targets = readFileSync(file, 'utf8').match(/\bdocs\/[\w/-]+\.md(#[\w-]+)?/g) ?? [];
    return brokenIn(
      file,
      targets.map((target) => linkTo(target, root)),
    );
  });
  assert.deepEqual(broken, []);
});

test('the index of the manual lists every page', () => {
  const docs = join(root, 'docs');
  const index = join(docs, 'README.md');
  // The decision records have their own index.
  const indexOf = (page: string): string =>
    /^adr.\d/.test(relative(docs, page)) ? join(docs, 'adr', 'README.md') : index;
  const unlisted = pages
    .filter((page) => page.startsWith(docs) && page !== index)
    .filter((page) => !linksOf(indexOf(page)).some(({ file }) => file === page));
  assert.deepEqual(unlisted, []);
});
