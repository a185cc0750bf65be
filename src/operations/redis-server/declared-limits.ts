/** The replicated limits of Redis requests, which no directive sets. A `redis-server` takes them from variables. */
import {
  parseSetting,
  settingFault,
  type ChosenSettings,
  type StateSettingName,
} from '../../api/settings.ts';
import { trimWord } from '../../common/input/words.ts';
import { variableName, type Environment } from '../../server/config/fields.ts';
import { invalid } from './syntax.ts';

const LIMITS = [
  'redisWorkMsBase',
  'redisWorkMsMax',
  'redisRequestMemoryBytesMax',
  'redisScriptBytesMax',
  'redisChangesBytesMax',
  'redisCommandBytesMax',
  'redisReplyBytesMax',
] as const satisfies StateSettingName[];

/** Throws `INVALID_CONFIG`. */
export const declaredLimits = (environment: Environment): ChosenSettings =>
  Object.fromEntries(
    LIMITS.flatMap((name) => {
      const variable = variableName('', name);
      const text = trimWord(environment[variable] ?? '');
      if (text === '') return [];
      const value = parseSetting(name, text) ?? NaN;
      const fault = settingFault(name, value);
      if (fault !== null)
        throw invalid(
          `${variable} is ${JSON.stringify(text)}, but ${fault}, with an optional unit such as s or MiB`,
        );
      return [[name, value]];
    }),
  );
