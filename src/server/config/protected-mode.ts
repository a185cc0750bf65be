import { ConfigFields, Variables, type Environment } from './fields.ts';
import { readSettings } from './settings.ts';

/** The value of KVRAFT_PROTECTED_MODE, if it is set, for callers without a configuration. Throws `INVALID_CONFIG`. */
export const protectedModeOfEnvironment = (environment: Environment): boolean | undefined =>
  readSettings(new ConfigFields('the environment', '', {}, new Variables(environment)), ['protectedMode'])
    .protectedMode;
