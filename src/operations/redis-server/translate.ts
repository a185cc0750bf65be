/** Applies the table of directives to the arguments of `redis-server`. */
import { existsSync } from 'node:fs';
import { sep } from 'node:path';
import { KvraftError } from '../../common/errors.ts';
import { addressText } from '../../replication/net/tcp-sockets.ts';
import { isTuning } from '../../server/protocols/redis/commands/tuning.ts';
import { matchesGlob } from '../../base/glob.ts';
import { ARITIES, namesOf, ROWS, type Row } from './directives.ts';
import { endpointsAt } from './replicas/own-address.ts';
import { defaultSettings, type Settings } from './settings.ts';
import { COMMAND_LINE, invalid, readDirectives, refusal, type Directive } from './syntax.ts';
import type { Environment } from '../../server/config/fields.ts';

export interface Translation extends Readonly<Settings> {
  /** Redis's `dir`, as an absolute path. */
  readonly directory: string;
  /** The names of the directives that have no effect. */
  readonly ignored: readonly string[];
  /** The values of those among them that only tune Redis. */
  readonly tuning: ReadonlyMap<string, string>;
}

const UNSET_VARIABLE = '; if its value comes from a variable, check that the variable is set';

export const rowOf = (name: string): Row | undefined =>
  ROWS.find((row) => namesOf(row).some((pattern) => matchesGlob(pattern, name)));

/** A flag without its value takes the next flag instead. If that is `--requirepass`, ignoring both would drop the password. */
function checkValues(directive: Directive, { action }: Row): void {
  const { name, values, origin } = directive;
  const [min, max] = ARITIES.get(name) ?? [1, 1];
  const hint = origin === COMMAND_LINE ? UNSET_VARIABLE : '';
  if (values.length < min || values.length > max) throw refusal(directive, `wrong number of values${hint}`);
  const canBeAnyText = /^(requirepass|masterauth|primaryauth)$/.test(name) || action === 'refused';
  if (!canBeAnyText && values.some((value) => value.startsWith('--')))
    throw refusal(directive, `expected a value, but found a flag${hint}`);
}

/** Throws `INVALID_CONFIG` with the place and the reason. */
export function translate(
  args: readonly string[],
  workingDirectory: string,
  environment: Environment = {},
): Translation {
  const { directives, directory } = readDirectives(args, workingDirectory);
  return applyDirectives(directives, directory, defaultSettings(environment));
}

/** Like `translate`, for directives that have been read. It changes `settings`. */
export function applyDirectives(
  directives: readonly Directive[],
  directory: string,
  settings: Settings,
): Translation {
  /** A later directive overrides an earlier one, even one that would be refused. */
  const untranslated = new Map<string, readonly [Directive, Row]>();
  for (const directive of directives) {
    const { name, values } = directive;
    const row = rowOf(name);
    if (row === undefined) throw refusal(directive, 'unknown directive');
    if (row.action !== 'refused' || row.unless !== undefined) checkValues(directive, row);
    if (row.action === 'translated' || row.unless?.test(values.join(' ')) === true) untranslated.delete(name);
    else untranslated.set(name, [directive, row]);
    try {
      row.apply?.(settings, values[0] ?? '', directive);
    } catch (error) {
      throw error instanceof KvraftError ? refusal(directive, error.message) : error;
    }
  }
  const ignored: string[] = [];
  const tuning = new Map<string, string>();
  const { warnings } = settings;
  for (const [name, [directive, { action, text, warns }]] of untranslated) {
    const reason = text.replaceAll('`', '');
    if (action === 'refused') throw refusal(directive, reason);
    if (warns) warnings.set(name, `ignoring ${name}: ${reason}`);
    else ignored.push(name);
    if (isTuning(name)) tuning.set(name, directive.values.join(' '));
  }
  checkTls(settings);
  completeReplication(settings);
  if (!existsSync(`${directory}${sep}`))
    throw invalid(`dir: there is no directory ${directory}: create it, or name another one with --dir`);
  return { ...settings, directory, ignored, tuning };
}

function checkTls({ tls: { port, cert, key, ca, wantsCertificate } }: Settings): void {
  if (port === 0) return;
  if (cert === '' || key === '') throw invalid('tls-port needs tls-cert-file and tls-key-file');
  if (wantsCertificate && ca === '') throw invalid('tls-port needs tls-ca-cert-file, or tls-auth-clients no');
}

function completeReplication(settings: Settings): void {
  const { replication } = settings;
  const { primary, announcedHost } = replication;
  if (!replication.checksLag) replication.replicasMin = 0;
  if (replication.isKeyEncrypted) replication.cert = replication.key = '';
  if (primary === null) return;
  const own = endpointsAt(announcedHost, settings);
  // A start script that asks a Sentinel can get the address of this very server.
  if (primary.host === announcedHost && primary.port === own.logPort) replication.primary = null;
  else {
    checkReplica(settings);
    replication.replicaof = addressText(primary);
  }
}

/** Throws `INVALID_CONFIG` unless the server can be a replica. */
export function checkReplica({
  replication,
  port,
  tls,
}: Pick<Settings, 'replication' | 'port' | 'tls'>): void {
  if (port === 0 && tls.port === 0)
    throw invalid('replicaof needs port or tls-port, because the servers connect to each other');
  if (replication.usesTls && (tls.port === 0 || tls.ca === ''))
    throw invalid(
      'replicaof with tls-replication needs tls-port and tls-ca-cert-file, because the servers connect to each other',
    );
}
