// Builds the artifacts of a release from its tag, and publishes nothing. See docs/internals/releasing.md.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';

const USAGE = `usage: node scripts/release.mjs <tag> [options] [-- <options for buildah build>]

  --check               only check the tag
  --commit <revision>   use this commit, before the tag exists
  --only <part>         build only packages, image or chart; can be repeated
  --registry <path>     where the chart pulls the image from, such as registry.example/team
  --out <directory>     an empty or new directory (default: .build/release/<tag>)`;

const CHART = 'deploy/helm/kvraft';
const MANIFESTS = ['kubernetes', 'kubernetes-backup', 'kubernetes-continuous-backup'];

const git = (...args) => execFileSync('git', args, { encoding: 'utf8', stdio: 'pipe' }).trim();
const run = (cwd, command, ...args) => execFileSync(command, args, { cwd, stdio: 'inherit' });

function commitOf(revision) {
  try {
    return git('rev-parse', '--verify', '--end-of-options', `${revision}^{commit}`);
  } catch (cause) {
    throw new Error(`cannot find ${revision} in this repository`, { cause });
  }
}

/** Lists the reasons why a commit cannot be released as this version. */
function problemsOf(commit, version) {
  const find = (file, pattern) => pattern.exec(git('show', `${commit}:${file}`))?.[1] ?? 'missing';
  const problems = [
    ['package.json', 'version', /"version": "(.*)"/],
    ['package-lock.json', 'version', /"version": "(.*)"/],
    [`${CHART}/Chart.yaml`, 'version', /^version: (.*)/m],
    [`${CHART}/Chart.yaml`, 'appVersion', /^appVersion: (.*)/m],
    ...MANIFESTS.map((name) => [`deploy/${name}.yaml`, 'image tag', /image: 'kvraft:(.*)'/]),
    ['CHANGELOG.md', 'first section', /^## (\S+)/m],
  ].flatMap(([file, what, pattern]) => {
    const found = find(file, pattern);
    return found === version ? [] : [`${file}: the ${what} is ${found}, but the tag requires ${version}`];
  });
  // The constant is not in the same file in every release.
  const declaration = git('grep', '-h', '^export const DRAFT[: ]', commit, '--', 'src');
  const draft = / = (.*);/.exec(declaration)?.[1];
  if (draft !== '0') problems.push(`DRAFT is ${draft}, but a release requires final formats (DRAFT = 0)`);
  return problems;
}

function buildChart({ source, out, registry }) {
  if (registry !== '') {
    const file = join(source, CHART, 'values.yaml');
    const values = readFileSync(file, 'utf8');
    // The comment above the value asks users to build the image themselves.
    const repository = /^(?: +#.*\n)*( +repository:) kvraft$/m;
    if (!repository.test(values)) throw new Error(`${CHART}/values.yaml: image.repository is not kvraft`);
    writeFileSync(file, values.replace(repository, `$1 ${registry}/kvraft`));
  }
  run(source, 'helm', 'lint', '--strict', CHART);
  run(source, 'helm', 'package', CHART, '--destination', out);
}

function buildPackages({ source, out }) {
  run(source, 'npm', 'ci', '--include=dev', '--no-audit', '--no-fund');
  run(source, 'npm', 'run', 'check:package');
  // The postpack script adds kvraft-client.
  run(source, 'npm', 'pack', '--loglevel=warn', '--pack-destination', out);
}

function buildImages({ source, out, version, commit, buildahOptions }) {
  const options = [
    // The OCI format would drop the health check.
    '--format=docker',
    // The second image reuses the layers of the first.
    '--layers',
    '--file=deploy/Dockerfile',
    `--label=org.opencontainers.image.version=${version}`,
    `--label=org.opencontainers.image.revision=${commit}`,
  ];
  for (const [name, ...target] of [['kvraft'], ['kvraft-redis', '--target=redis']]) {
    const image = `localhost/${name}:${version}`;
    run(source, 'buildah', 'build', ...options, ...target, `--tag=${image}`, ...buildahOptions, '.');
    run(out, 'buildah', 'push', image, `docker-archive:${name}-${version}.tar:${name}:${version}`);
  }
}

/** Each part has its own output directory, because Helm and npm give their archives the same name. */
const builders = { chart: buildChart, packages: buildPackages, image: buildImages };

/** Builds in a new export of the commit, so that no modified or untracked file can get into an artifact. */
function buildPart(part, release) {
  const scratch = mkdtempSync(join(tmpdir(), 'kvraft-release-'));
  try {
    const archive = join(scratch, 'source.tar');
    git('archive', '--prefix=source/', `--output=${archive}`, release.commit);
    run(scratch, 'tar', '-xf', archive);
    const out = join(release.out, part);
    mkdirSync(out, { recursive: true });
    builders[part]({ ...release, source: join(scratch, 'source'), out });
    return readdirSync(out).map((name) => `${part}/${name}`);
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

function main() {
  const { values: options, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      check: { type: 'boolean' },
      commit: { type: 'string' },
      only: { type: 'string', multiple: true, default: Object.keys(builders) },
      registry: { type: 'string', default: '' },
      out: { type: 'string' },
    },
  });
  const [tag, ...buildahOptions] = positionals;
  const { only, registry } = options;
  if (tag === undefined || only.some((part) => !Object.hasOwn(builders, part))) throw new Error(USAGE);
  if (!/^v\d+\.\d+\.\d+$/.test(tag)) throw new Error(`the tag must have the form v1.2.3, got ${tag}`);
  if (!/^([a-z\d.-]+(:\d+)?(\/[a-z\d._-]+)*)?$/.test(registry))
    throw new Error(`--registry must be a lowercase host and path, such as registry.example/team`);

  const version = tag.slice(1);
  const commit = commitOf(options.commit ?? `refs/tags/${tag}`);
  const problems = problemsOf(commit, version);
  if (problems.length > 0) throw new Error(problems.join('\n'));
  console.log(`${commit} can be released as ${version}`);
  if (options.check) return;

  const out = resolve(options.out ?? join('.build', 'release', tag));
  if (existsSync(out) && readdirSync(out).length > 0) throw new Error(`${out} is not empty`);
  const release = { commit, version, out, registry, buildahOptions };
  const files = [...new Set(only)].flatMap((part) => buildPart(part, release));
  const hashOf = (file) =>
    createHash('sha256')
      .update(readFileSync(join(out, file)))
      .digest('hex');
  writeFileSync(join(out, 'SHA256SUMS'), files.map((file) => `${hashOf(file)}  ${file}\n`).join(''));
  for (const file of files) console.log(`built ${join(out, file)}`);
}

try {
  main();
} catch (error) {
  const isProgramMissing = error.code === 'ENOENT' && error.syscall.startsWith('spawn');
  console.error(isProgramMissing ? `${error.path} is not on the PATH` : error.message);
  process.exitCode = 1;
}
