/** Runs the services of a Compose file, with the values that Docker Compose itself reads from the file. */
import assert from 'node:assert/strict';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { succeeded, type Container, type Docker } from './docker.ts';
import { programFile } from './programs.ts';
import { root } from './root.ts';

interface Service {
  readonly image: string;
  readonly hostname?: string;
  readonly command: readonly string[] | null;
  readonly environment?: Record<string, string>;
  readonly networks: Record<string, { readonly aliases?: readonly string[] } | null>;
  readonly healthcheck?: { readonly test: readonly string[] };
  readonly volumes: readonly { readonly source: string; readonly target: string }[];
  readonly configs?: readonly { readonly source: string; readonly target: string }[];
  readonly ports?: readonly {
    readonly host_ip: string;
    readonly published: string;
    readonly target: number;
  }[];
}

interface Project {
  readonly services: Record<string, Service>;
  readonly volumes: Record<string, { readonly name: string }>;
  readonly configs?: Record<string, { readonly content?: string; readonly file?: string }>;
}

/** Also writes the configs to the host's working directory. */
async function projectOf(docker: Docker, file: string): Promise<Project> {
  const options = [`--file=${join(root, file)}`, '--env-file=.env'];
  writeFileSync(join(docker.directory, '.env'), '', { flag: 'a' });
  const text = await docker.onHost(programFile('docker-compose'), ...options, 'config', '--format=json');
  const project = JSON.parse(text) as Project;
  for (const [name, { content, file: source = '' }] of Object.entries(project.configs ?? {}))
    writeFileSync(join(docker.directory, name), content ?? readFileSync(source));
  return project;
}

export class Compose {
  readonly #docker: Docker;
  readonly #file: string;
  #project: Project;
  /** The containers that `line` has started, with their definitions. */
  readonly #running = new Map<string, Service>();
  /** Further options of `docker run` for the services that `line` starts. */
  readonly options: Record<string, readonly string[]> = {};

  private constructor(docker: Docker, file: string, project: Project) {
    this.#docker = docker;
    this.#file = file;
    this.#project = project;
  }

  /** Reads a file of the repository with the `.env` in the host's working directory. */
  static async read(docker: Docker, file = 'deploy/compose.yaml'): Promise<Compose> {
    return new Compose(docker, file, await projectOf(docker, file));
  }

  /** Runs a line of a page on the host, and returns its output. Throws if it fails. */
  async line(text: string): Promise<string> {
    const docker = this.#docker;
    if (!text.startsWith('docker ')) return docker.shell(text);
    const [, service, command, input] =
      /^docker compose exec (?:-T )?(\S+) (.*?)(?: < (\S+))?$/.exec(text) ?? [];
    if (service !== undefined) {
      const bytes = input === undefined ? undefined : readFileSync(join(docker.directory, input));
      return succeeded(await docker.container(service).exec(command!.split(' '), [], bytes));
    }
    const [, removed] = /^docker compose rm --stop --force (\S+)$/.exec(text) ?? [];
    const [, volume] = /^docker volume rm (\S+)$/.exec(text) ?? [];
    if (removed !== undefined) await this.remove(removed);
    else if (volume !== undefined) {
      const [key] = Object.entries(this.#project.volumes).find(([, { name }]) => name === volume)!;
      rmSync(docker.volume(key), { recursive: true });
    } else {
      assert.equal(text, 'docker compose up -d');
      await this.#converge();
    }
    return '';
  }

  async remove(name: string, signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<void> {
    this.#running.delete(name);
    const container = this.#docker.container(name);
    // Compose ignores the exit code.
    await container.stop(signal);
    await this.#docker.remove(name, 'SIGKILL');
  }

  /** Reads the file again, replaces the containers whose definition has changed, and starts the missing ones. */
  async #converge(): Promise<void> {
    this.#project = await projectOf(this.#docker, this.#file);
    const changed = [...this.#running].filter(([name, old]) => !isDeepStrictEqual(old, this.#service(name)));
    await Promise.all(changed.map(([name]) => this.remove(name)));
    for (const name of this.services.filter((each) => !this.#running.has(each))) {
      await this.up(name, ...(this.options[name] ?? []));
      this.#running.set(name, this.#service(name));
    }
  }

  get services(): string[] {
    return Object.keys(this.#project.services);
  }

  /** `options` are further options of `docker run`. */
  up(name: string, ...options: string[]): Promise<Container> {
    const { ports = [] } = this.#service(name);
    for (const { host_ip: host } of ports) assert.equal(host, '127.0.0.1', 'the servers have no users');
    return this.#start(name, [
      ...ports.map((port) => `--publish=${port.published}:${port.target}`),
      ...options,
    ]);
  }

  /** Runs a service with another command, and without its published ports. */
  run(name: string, command: readonly string[]): Promise<Container> {
    return this.#start(name, [], command);
  }

  /** The arguments of `docker run` for a service, without its name and its published ports, and its health check. */
  definition(name: string): {
    options: string[];
    image: string;
    command: readonly string[];
    health: string[];
  } {
    const {
      image,
      hostname,
      command,
      environment = {},
      networks,
      healthcheck,
      volumes,
      configs = [],
    } = this.#service(name);
    const options = [
      ...(hostname === undefined ? [] : [`--hostname=${hostname}`]),
      ...Object.values(networks)
        .flatMap((network) => network?.aliases ?? [])
        .map((alias) => `--network-alias=${alias}`),
      ...Object.entries(environment).map(([variable, value]) => `--env=${variable}=${value}`),
      ...volumes.map(({ source, target }) => `--volume=${source}:${target}`),
      ...configs.map(({ source, target }) => `--volume=./${source}:${target}:ro`),
    ];
    const [form, ...test] = healthcheck?.test ?? [];
    return {
      options,
      image,
      command: command ?? [],
      health: form === 'CMD-SHELL' ? ['sh', '-c', ...test] : test,
    };
  }

  #start(name: string, more: readonly string[], otherCommand?: readonly string[]): Promise<Container> {
    const { options, image, command } = this.definition(name);
    return this.#docker.run(`--name=${name}`, ...more, ...options, image, ...(otherCommand ?? command));
  }

  #service(name: string): Service {
    return this.#project.services[name] ?? assert.fail(`no service ${name}`);
  }
}
