/** Runs the commands of the manual's pages on Kubernetes as they are written. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { mounted, type Kubelet } from './kubelet.ts';
import type { Kubernetes } from './kubernetes.ts';
import { programFile } from './programs.ts';
import { root } from './root.ts';

const TIMEOUT_MS = 600_000;

/** The code blocks of one language directly under a heading of a page. */
export function blocksUnder(heading: string, language = 'sh', page = 'kubernetes.md'): string[] {
  const sections = readFileSync(join(root, 'docs', page), 'utf8').split(/^#+ /m);
  const section = sections.find((each) => each.startsWith(`${heading}\n`)) ?? assert.fail(`no ${heading}`);
  return [...section.matchAll(new RegExp(`^\`\`\`${language}\\n([^]*?)^\`\`\`$`, 'gm'))].map(
    ([, block = '']) => block,
  );
}

export interface ShellSetup {
  readonly kubernetes: Kubernetes;
  readonly kubelet: Kubelet;
  readonly namespace: string;
  /** The empty working directory. */
  readonly directory: string;
  /** Added to `helm install`, for example to use free ports. */
  readonly values: object;
}

/**
 * Returns a function that runs a script in a namespace and returns its output. `kubectl exec` needs a real
 * kubelet, so the shell runs that command in the pod's environment itself.
 */
export function createShell({ kubernetes, kubelet, namespace, directory, values }: ShellSetup) {
  symlinkSync(join(root, 'deploy'), join(directory, 'deploy'));
  writeFileSync(join(directory, 'test-values.json'), JSON.stringify(values));
  const functions = `
    helm() {
      if [ "$1" = install ]; then set -- "$@" --values test-values.json; fi
      '${programFile('helm')}' --namespace ${namespace} "$@"
    }
    kubectl() { '${programFile('kubectl')}' --namespace ${namespace} "$@"; }`;
  const bash = async (script: string, variables: Readonly<Record<string, string>>): Promise<string> => {
    const env = { PATH: process.env['PATH'], ...kubernetes.environment, ...variables };
    const args = ['-e', '-o', 'pipefail', '-c', `${functions}\n${script}`];
    return (await promisify(execFile)('bash', args, { cwd: directory, env, timeout: TIMEOUT_MS })).stdout;
  };
  const inPods = (script: string): string =>
    script.replaceAll(/kubectl exec (?:-i )?(?:deployment\/)?(\S+) --((?:[^'\n]|'[^']*')*)/g, (...match) => {
      const [, name, command] = match as [string, string, string];
      const pod = kubelet.pods(namespace).find(({ metadata }) => metadata.name.startsWith(name));
      assert.ok(pod, `no pod ${name}`);
      return kubelet.shellOf(pod) + mounted(pod, command);
    });
  return async (script = '', variables: Readonly<Record<string, string>> = {}): Promise<string> => {
    assert.notEqual(script, '');
    // The commands before the first `kubectl exec` may create its pod.
    const at = script.search(/^.*kubectl exec/m);
    if (at === -1) return bash(script, variables);
    return (await bash(script.slice(0, at), variables)) + (await bash(inPods(script.slice(at)), variables));
  };
}
