/** The environment variables of a process. */
export type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Environment variables that override settings: KVRAFT_REQUEST_TIMEOUT_MS for `requestTimeoutMs`,
 * KVRAFT_TLS_CERT for `tls.cert`, and so on. An empty variable counts as unset.
 */
export class Variables {
  readonly #environment: Environment;
  /** The names of the variables that `find` has found. */
  readonly found = new Set<string>();

  constructor(environment: Environment) {
    this.#environment = environment;
  }

  /** The value of the variable for a field. `location` is the path of the object that contains the field. */
  find(location: string, field: string): string | undefined {
    const name = variableName(location, field);
    const text = this.#environment[name];
    if (text === undefined || text === '') return undefined;
    this.found.add(name);
    return text;
  }
}

/** The name of the variable for a field, in upper snake case. */
export const variableName = (location: string, field: string): string =>
  ['kvraft', location, field]
    .filter((part) => part !== '')
    .join('_')
    .replaceAll(/(?<=[a-z])(?=[A-Z])/g, '_')
    .toUpperCase();
