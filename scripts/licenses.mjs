// Collects the licenses of bundled packages, which must be distributed with them.
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';

const root = join(import.meta.dirname, '..');

/** Returns the text of a license file for a bundle. `inputs` are its source files, absolute or relative to the repository. */
export function licensesOf(inputs) {
  const packages = inputs.flatMap(
    (path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path.replaceAll('\\', '/'))?.[0] ?? [],
  );
  return [...new Set(packages.map((path) => resolve(root, path)))]
    .map((directory) => {
      const { name, version, license } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'));
      // Some packages of the AWS SDK omit the license file that the others have.
      const isOfSdk = name.startsWith('@aws-sdk/') && license === 'Apache-2.0';
      const text =
        licenseIn(directory) ??
        (isOfSdk ? licenseIn(join(root, 'node_modules', '@aws-sdk', 'client-s3')) : null);
      if (text === null) throw new Error(`${name} has no license file`);
      return `${name} ${version} (${license})\n\n${text}\n`;
    })
    .join(`\n${'='.repeat(80)}\n\n`);
}

function licenseIn(directory) {
  const file = readdirSync(directory).find((entry) => /^licen[cs]e/i.test(entry));
  return file === undefined ? null : readFileSync(join(directory, file), 'utf8').trim();
}
