// `npm run manifests`: generates the plain Kubernetes manifests from the Helm chart. With `--check`, only reports whether they are current.
//
//     node scripts/manifests.mjs [--check] [--helm <program>]
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { format } from 'oxfmt';

const deploy = join(import.meta.dirname, '..', 'deploy');
const style = JSON.parse(readFileSync(join(deploy, '..', '.oxfmtrc.json'), 'utf8'));
const { values: options } = parseArgs({
  options: { check: { type: 'boolean' }, helm: { type: 'string', default: 'helm' } },
});

/** A published file cannot contain generated passwords, so they come from the Secret that the user creates anyway. */
const auth = {
  ...{ enabled: true, secretName: 'kvraft' },
  roles: { 'all-keys': { read: [''], write: [''] } },
  users: { default: { roles: ['all-keys'] } },
};

const manifests = {
  'kubernetes.yaml': {
    args: [],
    about: [
      'Three servers on three nodes. Set your image name, then run:',
      '  kubectl create secret generic kvraft --from-literal=cluster-secret="$(openssl rand -base64 32)" \\',
      '    --from-literal=admin="$(openssl rand -hex 16)" --from-literal=default="$(openssl rand -hex 16)"',
      '  kubectl apply --filename deploy/kubernetes.yaml',
      'Applications log in as the user default, whose password is under that name in the Secret.',
    ],
  },
  'kubernetes-backup.yaml': {
    args: ['--set', 'backup.enabled=true', '--show-only', 'templates/backup.yaml'],
    about: [
      'Hourly backups of the cluster in kubernetes.yaml, on a separate volume. Set your image name, then run:',
      '  kubectl apply --filename deploy/kubernetes-backup.yaml',
    ],
  },
  'kubernetes-continuous-backup.yaml': {
    args: [
      '--set',
      'backup.enabled=true,backup.continuous.enabled=true,backup.user=admin',
      '--show-only',
      'templates/backup.yaml',
    ],
    about: [
      'Continuous backup of the cluster in kubernetes.yaml, instead of kubernetes-backup.yaml. Set your image name, then run:',
      '  kubectl apply --filename deploy/kubernetes-continuous-backup.yaml',
    ],
  },
};

for (const [name, { args, about }] of Object.entries(manifests)) {
  const file = join(deploy, name);
  const rendered = execFileSync(options.helm, [
    'template',
    'kvraft',
    join(deploy, 'helm', 'kvraft'),
    `--set-json=auth=${JSON.stringify(auth)}`,
    ...args,
  ]);
  const head = ['Generated from helm/kvraft by npm run manifests.', '', ...about].map((line) => `# ${line}`);
  const body = rendered.toString().replaceAll(/^# Source: .*\n+/gm, '');
  const { code: text } = await format(file, `${head.join('\n')}\n\n${body.replace(/^---\n/, '')}`, style);
  if (!options.check) writeFileSync(file, text);
  else if (readFileSync(file, 'utf8') !== text) {
    console.error(`deploy/${name} is outdated: run npm run manifests`);
    process.exitCode = 1;
  }
}
