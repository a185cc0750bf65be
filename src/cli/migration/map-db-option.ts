import { InvalidArgumentError, Option } from 'commander';
import { trimWord } from '../../common/input/words.ts';
import { parseDatabase } from '../keys/key-naming.ts';

type Pair = readonly [from: number, to: number];

function parsePair(text: string): Pair {
  const [from = '', to, ...rest] = text.split(':').map(trimWord);
  if (to === undefined || rest.length > 0) throw new InvalidArgumentError('expected FROM:TO, such as 0:2');
  return [parseDatabase(from), parseDatabase(to)];
}

/** Its value, `mapDb`, has the pairs for a `DatabaseMap`. */
export const mapDbOption = (): Option =>
  new Option('--map-db <from:to>', 'put a database of Redis into another database (repeatable)').argParser(
    (text, earlier: readonly Pair[] | undefined) => [...(earlier ?? []), ...text.split(',').map(parsePair)],
  );
