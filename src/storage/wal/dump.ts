import { messageOf } from '../../common/errors.ts';
import { NO_MEMBER, serverOf, type HardState } from '../../common/log-records.ts';
import { SEGMENT_HEADER_BYTES, decodeSegmentHeader, type LogRecord, type LogPosition } from './format.ts';
import { SLOTS_FILE, decodeSlots, type Slot } from './hard-state-slots.ts';
import { readLog } from './recovery.ts';
import { SegmentScan, type FoundEntry, type ScannedRecord } from './scan.ts';
import { SegmentBytes } from './segment-bytes.ts';
import { sequenceOf } from './segment.ts';
import type { Vfs } from './vfs.ts';

const SOUND = 'sound';
/** The prefix of the last line if recovery would reject the log. */
export const NOT_USABLE = 'not usable';

/**
 * Describes a log in human-readable lines: slots, segments, records, and the result of recovery. It only
 * reads, so it is safe on a damaged log and on a running server (whose last record may be half-written).
 */
export function* dumpWal(vfs: Vfs, directory: string): Generator<string> {
  const names = vfs.list(directory);
  if (names.includes(SLOTS_FILE)) {
    yield SLOTS_FILE;
    for (const [number, slot] of decodeSlots(vfs.readFile(`${directory}/${SLOTS_FILE}`)).entries()) {
      yield `  slot ${number}: ${typeof slot === 'string' ? `unreadable: ${slot}` : slotText(slot)}`;
    }
  } else {
    yield `${SLOTS_FILE}: missing`;
  }
  for (const name of names) {
    if (sequenceOf(name) !== null) yield* dumpSegment(vfs, directory, name);
    else if (name !== SLOTS_FILE) yield `${name}: not a part of the log`;
  }
  // A running server may write between the reads of two files, so check again after a failure.
  const first = verdict(vfs, directory);
  yield first.startsWith(SOUND) ? first : verdict(vfs, directory);
}

function* dumpSegment(vfs: Vfs, directory: string, name: string): Generator<string> {
  const path = `${directory}/${name}`;
  if (!vfs.exists(path)) {
    yield `${name}: removed while the log was being read`;
    return;
  }
  const reader = vfs.openReader(path);
  try {
    yield* dumpFile(new SegmentBytes(reader), name);
  } finally {
    reader.close();
  }
}

function* dumpFile(bytes: SegmentBytes, name: string): Generator<string> {
  const header = decodeSegmentHeader(bytes.view(0, SEGMENT_HEADER_BYTES));
  if (typeof header === 'string') {
    yield `${name}: ${header}`;
    return;
  }
  yield `${name}: segment ${header.sequence}, id ${hex(header.id)}, ${bytes.size} bytes`;
  const scan = new SegmentScan(bytes, header.id);
  for (const record of scan.records()) yield `  ${at(record.offset)}  ${recordText(record)}`;
  const isUnused = scan.first === undefined && scan.strays().next().done === true;
  if (isUnused) {
    yield '  not used yet';
    return;
  }
  yield `  ${at(scan.end)}  end: ${scan.problem}`;
  for (const { offset, durable } of scan.strays()) {
    yield `  ${at(offset)}  the header of a record is intact here; durable to ${positionText(durable)}`;
  }
}

function verdict(vfs: Vfs, directory: string): string {
  try {
    const { recovered, segments } = readLog(vfs, directory);
    const { hardState, baseIndex, baseTerm, lastIndex } = recovered;
    const torn = segments.filter(({ end, tailEnd }) => tailEnd > end).map(({ path }) => path);
    const tail = torn.length === 0 ? '' : `; the torn tail in ${torn.join(', ')} will be cut off`;
    return `${SOUND}: base ${baseIndex} of term ${baseTerm}, last entry ${lastIndex}, ${hardStateText(hardState)}${tail}`;
  } catch (error) {
    return `${NOT_USABLE}: ${messageOf(error)}`;
  }
}

function recordText({ record, durable }: ScannedRecord): string {
  return `${recordBody(record)}; durable to ${positionText(durable)}`;
}

function recordBody(record: LogRecord<FoundEntry>): string {
  switch (record.type) {
    case 'entry': {
      const { index, term, type, stampMs, dataStart, dataEnd } = record.entry;
      return `entry ${index}, term ${term}, ${type}, stamp ${stampMs} ms, ${dataEnd - dataStart} bytes`;
    }
    case 'hard-state':
      return `hard state: ${hardStateText(record.hardState)}`;
    case 'base': {
      const { index, term, lastIndex, hardState } = record;
      return `base ${index} of term ${term}, last entry ${lastIndex}, ${hardStateText(hardState)}`;
    }
    case 'reset':
      return `reset to ${record.index} of term ${record.term}, ${hardStateText(record.hardState)}`;
  }
}

function slotText({ counter, hardState, durable }: Slot): string {
  return `save ${counter}, ${hardStateText(hardState)}; durable to ${positionText(durable)}`;
}

function hardStateText({ term, votedFor, commitIndex }: HardState): string {
  const vote =
    votedFor === NO_MEMBER ? 'no vote' : `vote for server ${serverOf(votedFor)} (member ${votedFor})`;
  return `term ${term}, ${vote}, commit ${commitIndex}`;
}

const positionText = ({ segment, offset }: LogPosition): string =>
  segment === 0 ? 'nowhere' : `segment ${segment} byte ${offset}`;
const hex = (id: number): string => id.toString(16).padStart(8, '0');
const at = (offset: number): string => String(offset).padStart(10);
