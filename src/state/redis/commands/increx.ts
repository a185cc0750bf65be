/** INCREX, which adds to a number within bounds and sets its expiry. Integers are computed as long doubles, which hold their sums exactly. */
import {
  formatLongDouble,
  INT64_MAX,
  INT64_MIN,
  isGreater,
  LONG_DOUBLE_MAX,
  negated,
  roundedSum,
  type FiniteLongDouble,
} from '../../../api/redis/numbers.ts';
import type { Reply } from '../../../api/redis/reply.ts';
import { fail, int64, option, syntaxError, type Args } from '../arguments.ts';
import { write, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { oneKey } from '../key-spec.ts';
import { COST } from '../work.ts';
import { expireAt, persist } from './keys.ts';
import { expiring, EXPIRY_OPTIONS, longDouble, update } from './strings.ts';

export const increxCommands: readonly Command[] = [
  write('increx', -2, 'fast', 'enforced', oneKey('RW access update'), increx),
];

const exactly = (significand: bigint): FiniteLongDouble => ({ significand, exponent: 0 });

/** Stands for infinity in comparisons. Its sum with any valid number overflows. */
const BEYOND: FiniteLongDouble = { ...LONG_DOUBLE_MAX, exponent: LONG_DOUBLE_MAX.exponent + 2 };

/** `subject` names the number in an error. */
function parse(db: Database, isFloat: boolean, text: string, subject: string): FiniteLongDouble {
  if (!isFloat) return exactly(int64(text, `${subject} is not an integer or out of range`));
  const value = longDouble(db, text, `${subject} is not a valid float`);
  return value !== 'infinite' ? value : text.startsWith('-') ? negated(BEYOND) : BEYOND;
}

const isInfinite = ({ exponent }: FiniteLongDouble): boolean => exponent === BEYOND.exponent;

interface Options {
  isFloat: boolean;
  by: FiniteLongDouble | null;
  /** One of the `EXPIRY_OPTIONS`, `persist`, or empty. */
  unit: string;
  /** The other options, and the argument of each one that has any. */
  readonly given: Map<string, string>;
}

function optionsOf(db: Database, args: Args): Options {
  const options: Options = { isFloat: false, by: null, unit: '', given: new Map() };
  const { given } = options;
  for (let at = 2; at < args.length; at++) {
    const name = option(args[at]);
    const isFlag = name === 'saturate' || name === 'enx' || name === 'persist';
    const text = isFlag ? '' : (args[++at] ?? syntaxError());
    if (given.has(name)) syntaxError();
    given.set(name, text);
    if ((name === 'byint' || name === 'byfloat') && options.by === null) {
      options.isFloat = name === 'byfloat';
      options.by = parse(db, options.isFloat, text, 'Increment');
      if (isInfinite(options.by)) fail('BYFLOAT increment cannot be Infinity');
    } else if ((name === 'persist' || EXPIRY_OPTIONS.includes(name)) && options.unit === '')
      options.unit = name;
    else if (!['saturate', 'enx', 'lbound', 'ubound'].includes(name)) syntaxError();
    if (given.has('enx') && given.has('persist')) syntaxError();
  }
  return options;
}

function boundsOf(db: Database, { isFloat, given }: Options): [FiniteLongDouble, FiniteLongDouble] {
  const bound = (name: string, limit: FiniteLongDouble): FiniteLongDouble => {
    const text = given.get(name);
    return text === undefined ? limit : parse(db, isFloat, text, name.toUpperCase());
  };
  const min = bound('lbound', isFloat ? negated(LONG_DOUBLE_MAX) : exactly(INT64_MIN));
  const max = bound('ubound', isFloat ? LONG_DOUBLE_MAX : exactly(INT64_MAX));
  return isGreater(min, max) ? fail("LBOUND can't be greater than UBOUND") : [min, max];
}

function replyOf({ resp }: Database, isFloat: boolean, value: FiniteLongDouble): Reply {
  const printed = formatLongDouble(value);
  if (!isFloat) return int64(printed, 'applied increment would overflow');
  return resp === 2 ? printed : { type: 'double', value: Number(printed), printed };
}

function increx(db: Database, args: Args): Reply {
  const [name, key] = args;
  const options = optionsOf(db, args);
  const { isFloat, unit, given } = options;
  const by = options.by ?? exactly(1n);
  db.work.charge(COST.hash);
  const [min, max] = boundsOf(db, options);
  if (given.has('enx') && unit === '') fail('ENX flag requires an expiration');
  const atMs = EXPIRY_OPTIONS.includes(unit)
    ? Number(expiring(db, name, unit, given.get(unit)).expiry)
    : null;
  const stored = db.string(key);
  const old = parse(db, isFloat, stored ?? '0', 'value');
  if (isInfinite(old)) fail('value cannot be Infinity');

  const sum = roundedSum(old, by);
  const isAbove = sum === 'infinite' ? by.significand > 0n : isGreater(sum, max);
  const isWithin = sum !== 'infinite' && !isAbove && !isGreater(min, sum);
  if (!isWithin && !given.has('saturate'))
    return [old, exactly(0n)].map((each) => replyOf(db, isFloat, each));
  const value = isWithin ? sum : isAbove ? max : min;
  const applied = roundedSum(value, negated(old));
  if (applied === 'infinite') fail('applied increment would be Infinity');
  const reply = [value, applied].map((each) => replyOf(db, isFloat, each));

  const endMs = given.has('enx') && db.expiry(key) !== null ? null : atMs;
  if (endMs !== null && endMs <= db.nowMs) db.delete(key, 'del');
  else {
    update(db, key, formatLongDouble(value), isFloat ? 'incrbyfloat' : 'incrby');
    if (endMs !== null) expireAt(db, key, endMs, unit.endsWith('at'));
    else if (unit === 'persist') persist(db, key);
  }
  return reply;
}
