/** Builds deploy/Dockerfile with buildah. That needs root, but neither a daemon nor a container registry. */
import { execFile, execFileSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import { platforms } from './platforms.ts';
import { programFile } from './programs.ts';
import { root } from './root.ts';

const RUN_DIRECTORY = process.env['KVRAFT_RUN_DIRECTORY'];
const DOCKERFILE = join('deploy', 'Dockerfile');
/** Large directories that the build context excludes anyway. */
const GENERATED = ['.git', '.build', 'dist', 'node_modules'];
/** It also excludes the data of `npm start`, whose locks are sockets and cannot be copied. */
const DATA = join(root, 'data');
const [, from = '', nodeVersion = ''] =
  /^FROM (node:(\d+)-bookworm\S*)/m.exec(readFileSync(join(root, DOCKERFILE), 'utf8')) ?? [];

export const baseImage = from;

/** The Node.js that the Dockerfile's base image has. */
export const imageNode = join(platforms, 'node_modules', `node-${nodeVersion}`, 'bin', 'node');

export interface ImageConfig {
  readonly User: string;
  readonly Env: readonly string[];
  readonly Entrypoint: readonly string[] | null;
  readonly Cmd: readonly string[];
  readonly WorkingDir: string;
  readonly Volumes: Readonly<Record<string, unknown>> | null;
  readonly ExposedPorts: Readonly<Record<string, unknown>>;
  readonly Healthcheck: { readonly Test: readonly string[] };
}

const output = (command: string, ...args: string[]): string =>
  execFileSync(command, args, { encoding: 'utf8' }).trim();

/** A private store of images, and of the file systems of their containers. */
export class ImageStore {
  /** On a disk, because the directory for temporary files can be in memory. */
  readonly directory = mkdtempSync('/var/tmp/kvraft-image-');

  /**
   * Builds the image `kvraft`, or another target as `kvraft-<target>`, on a stand-in for its base image. The files of one run of
   * the test runner build each image only once.
   */
  async build(target?: 'redis'): Promise<void> {
    await this.#addBase();
    const name = target === undefined ? 'kvraft' : `kvraft-${target}`;
    const saved = RUN_DIRECTORY === undefined ? undefined : join(RUN_DIRECTORY, `${name}.tar`);
    if (saved !== undefined && existsSync(saved)) {
      await this.#buildah('pull', `docker-archive:${saved}`);
      return;
    }
    await this.#build(name, DOCKERFILE, this.#privateCheckout(), ...(target ? [`--target=${target}`] : []));
    if (saved === undefined) return;
    await this.#buildah('push', name, `docker-archive:${saved}.${process.pid}:localhost/${name}`);
    renameSync(`${saved}.${process.pid}`, saved);
  }

  async #addBase(): Promise<void> {
    const base = await this.#buildah('from', 'scratch');
    await this.#buildah('add', base, programFile('debian-bookworm.tar'), '/');
    await this.#buildah('copy', base, imageNode, '/usr/local/bin/node');
    // The real base image has an entry point with the same name as Redis's. Any file can stand for it.
    await this.#buildah('copy', base, join(root, 'LICENSE'), '/usr/local/bin/docker-entrypoint.sh');
    const path = 'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
    await this.#buildah('config', '--env', path, base);
    await this.#buildah('commit', '--rm', '--format=docker', base, `docker.io/library/${baseImage}`);
  }

  /** Builds another image from the text of its Dockerfile, and the programs that it copies. */
  async derive(
    name: string,
    dockerfile: string,
    programs: Record<string, string | Uint8Array> = {},
  ): Promise<void> {
    const context = mkdtempSync(join(this.directory, 'context-'));
    writeFileSync(join(context, 'Dockerfile'), dockerfile);
    for (const [file, content] of Object.entries(programs))
      writeFileSync(join(context, file), content, { mode: 0o755 });
    await this.#build(name, 'Dockerfile', context);
  }

  /** Writes an image to an archive, in which it has another name. */
  async save(image: string, name: string, file: string): Promise<void> {
    await this.#buildah('push', image, `docker-archive:${file}:${name}`);
  }

  async config(image: string): Promise<ImageConfig> {
    const text = await this.#buildah('inspect', '--type=image', image);
    return (JSON.parse(text) as { Docker: { config: ImageConfig } }).Docker.config;
  }

  /** Returns the directory of a new, writable copy of the image. */
  async mount(image: string): Promise<string> {
    return this.#buildah('mount', await this.#buildah('from', '--pull-never', image));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#buildah('rm', '--all');
    rmSync(this.directory, { recursive: true });
  }

  /** Copies the sources with the modes of a checkout under the strictest umask, so that no image depends on laxer ones. */
  #privateCheckout(): string {
    const copy = mkdtempSync(join(this.directory, 'checkout-'));
    const filter = (path: string): boolean => !GENERATED.includes(basename(path)) && path !== DATA;
    cpSync(root, copy, { recursive: true, filter });
    output('chmod', '-R', 'go=', copy);
    return copy;
  }

  async #build(name: string, file: string, context: string, ...more: string[]): Promise<void> {
    const options = ['--pull-never', '--format=docker', '--isolation=chroot', ...this.#machineSettings()];
    await this.#buildah(
      'build',
      ...options,
      ...more,
      `--file=${join(context, file)}`,
      `--tag=${name}`,
      context,
    );
  }

  /** The mounts that give apt and npm this machine's registry, certificates and cache, without adding them to the image. */
  #machineSettings(): string[] {
    const [registry, ca, cache] = ['registry', 'cafile', 'cache'].map((name) =>
      output('npm', 'config', 'get', name),
    ) as [string, string, string];
    const authorities = [ca, process.env['NODE_EXTRA_CA_CERTS'] ?? ''].find(existsSync);
    const [npm, apt] = [join(this.directory, 'npmrc'), join(this.directory, 'apt.conf')];
    const trust = authorities === undefined ? '' : 'cafile=/root/ca.pem\n';
    writeFileSync(npm, `registry=${registry}\nprefer-offline=true\nupdate-notifier=false\n${trust}`);
    const settings = output('apt-config', 'dump', 'Acquire').split('\n');
    writeFileSync(apt, settings.filter((line) => /::(?:Check-|Proxy)/.test(line)).join('\n'));
    mkdirSync(cache, { recursive: true });
    return [
      `--volume=${npm}:/root/.npmrc:ro`,
      `--volume=${cache}:/root/.npm`,
      `--volume=${apt}:/etc/apt/apt.conf:ro`,
      ...(authorities === undefined ? [] : [`--volume=${authorities}:/root/ca.pem:ro`]),
    ];
  }

  async #buildah(...args: string[]): Promise<string> {
    const storage = [
      `--root=${join(this.directory, 'storage')}`,
      `--runroot=${join(this.directory, 'run')}`,
      '--storage-driver=overlay',
      '--storage-opt=overlay.skip_mount_home=true',
    ];
    const env = { ...process.env, TMPDIR: this.directory };
    const run = promisify(execFile)(programFile('buildah'), [...storage, ...args], {
      env,
      maxBuffer: 2 ** 26,
    });
    return (await run).stdout.trim();
  }
}
