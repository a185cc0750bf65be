/** Runs the services of a Compose file, with the values that Docker Compose itself reads from the file. */
import assert from 'node:assert/strict';
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Container, Docker } from './docker.ts';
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
  readonly configs?: Record<string, { readonly content: string }>;
}

export class Compose {
  readonly #docker: Docker;
  readonly #project: Project;

  private constructor(docker: Docker, project: Project) {
    this.#docker = docker;
    this.#project = project;
  }

  /** Reads a file of the repository with the `.env` in the host's working directory. */
  static async read(docker: Docker, file = 'deploy/compose.yaml'): Promise<Compose> {
    copyFileSync(join(root, file), join(docker.directory, 'compose.yaml'));
    const text = await docker.onHost(programFile('docker-compose'), 'config', '--format=json');
    const project = JSON.parse(text) as Project;
    for (const [name, { content }] of Object.entries(project.configs ?? {}))
      writeFileSync(join(docker.directory, name), content);
    return new Compose(docker, project);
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
