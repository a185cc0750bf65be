/** `client-output-buffer-limit`, whose class `pubsub` stands for three replicated settings. */
import { parseMemory } from '../../../../api/redis/numbers.ts';
import { DEFAULT_SETTINGS, SETTINGS, type SettingValues } from '../../../../api/settings.ts';

export const OUTPUT_LIMITS = 'client-output-buffer-limit';

const NAMES = ['redisSubscriberBytesMax', 'redisSubscriberSoftBytesMax', 'redisSubscriberSoftMsMax'] as const;

export type SubscriberLimits = Pick<SettingValues, (typeof NAMES)[number]>;

export interface OutputLimits {
  readonly subscribers?: SubscriberLimits;
  /** Whether the class `normal` has a limit. kvraft has none, because it pauses the commands of such a client. */
  readonly limitsOthers?: boolean;
}

/** Returns the limits of the classes that a value names, or the reason why it is invalid. There are no replicas to limit. */
export function parseOutputLimits(text: string): OutputLimits | string {
  const words = text.trim().toLowerCase().split(/ +/);
  if (words.length % 4 !== 0) return 'Wrong number of arguments in buffer limit configuration.';
  let limits: OutputLimits = {};
  for (let at = 0; at < words.length; at += 4) {
    const [name = '', hardText = '', softText = '', seconds = ''] = words.slice(at, at + 4);
    const [hard, soft] = [parseMemory(hardText), parseMemory(softText)];
    if (!/^(normal|replica|slave|pubsub)$/.test(name))
      return 'Invalid client class specified in buffer limit configuration.';
    if (hard === null || soft === null || !/^\d+$/.test(seconds))
      return 'Error in hard, soft or soft_seconds setting in buffer limit configuration.';
    if (name === 'normal') limits = { ...limits, limitsOthers: hard + soft > 0 };
    if (name === 'pubsub') limits = { ...limits, subscribers: subscriberLimits(hard, soft, Number(seconds)) };
  }
  return limits;
}

const subscriberLimits = (hard: number, soft: number, seconds: number): SubscriberLimits => ({
  redisSubscriberBytesMax: Math.min(hard, SETTINGS.redisSubscriberBytesMax.max),
  redisSubscriberSoftBytesMax: Math.min(soft, SETTINGS.redisSubscriberSoftBytesMax.max),
  redisSubscriberSoftMsMax: Math.min(1_000 * seconds, SETTINGS.redisSubscriberSoftMsMax.max),
});

export const formatOutputLimits = (limits: SubscriberLimits): string =>
  `normal 0 0 0 slave 0 0 0 pubsub ${limits.redisSubscriberBytesMax} ${limits.redisSubscriberSoftBytesMax} ` +
  Math.ceil(limits.redisSubscriberSoftMsMax / 1_000);

/** The wanted settings that differ from the current ones. */
export const subscriberChanges = (
  current: SubscriberLimits,
  wanted: SubscriberLimits = DEFAULT_SETTINGS,
): Partial<SubscriberLimits> =>
  Object.fromEntries(NAMES.flatMap((name) => (current[name] === wanted[name] ? [] : [[name, wanted[name]]])));
