/** Converts between Redis replies and Lua values, by the rules of Redis 7.2. */
import { formatDouble } from '../../../api/redis/numbers.ts';
import {
  double,
  isList,
  map,
  RedisError,
  type Reply,
  type RespVersion,
  set,
  status,
} from '../../../api/redis/reply.ts';
import { supports } from '../../../common/releases.ts';
import { MEMORY } from '../request-memory.ts';
import { COST } from '../work.ts';
import { beforeNul, BOOLEAN, type Lua, NIL, NUMBER, STRING, TABLE, toLong } from './lua.ts';

/** Tables that are nested more deeply become an error in the reply. */
const REPLY_DEPTH_MAX = 128;
const VALUE_WORK = 10;
/** Fields that give a table another meaning than a list. The first that has the right type applies. */
const SPECIAL_FIELDS = ['err', 'ok', 'double', 'big_number', 'verbatim_string', 'map', 'set'];

function trimLineBreaks(text: string): string {
  let start = 0;
  let end = text.length;
  const isBreak = (at: number): boolean => text[at] === '\r' || text[at] === '\n';
  while (start < end && isBreak(start)) start++;
  while (start < end && isBreak(end - 1)) end--;
  return text.slice(start, end);
}

/** Converts a number that a script passes to a command, without losing digits. */
export function formatArgument(lua: Lua, value: number): string {
  lua.spend(Number.isSafeInteger(value) ? VALUE_WORK : 10 * VALUE_WORK);
  return value === 0 ? '0' : formatDouble(value);
}

/** Pushes `{err = message}`. A message of one word gets the code `ERR`. */
export function pushError(lua: Lua, message: string): void {
  const space = message.indexOf(' ');
  const code = space < 0 ? 'ERR' : message.slice(0, space);
  lua.pushTable();
  lua.pushString(`${code} ${trimLineBreaks(message.slice(space + 1))}`);
  lua.setField('err');
}

function pushList(lua: Lua, items: readonly Reply[], resp: RespVersion): void {
  // In RESP3 an item can be nil, and the length of a table with holes depends on how it grew.
  lua.pushTable(resp === 2 ? items.length : 0);
  let position = 0;
  for (const item of items) {
    pushReply(lua, item, resp);
    lua.setElement(++position);
  }
}

/** Pushes a table with one field, whose value `push` provides. */
function pushWrapped(lua: Lua, field: string, push: () => void): void {
  lua.pushTable();
  push();
  lua.setField(field);
}

/** Pushes a reply as a client of this RESP version would receive it. */
export function pushReply(lua: Lua, reply: Reply, resp: RespVersion): void {
  if (typeof reply === 'string') return lua.pushString(reply);
  if (reply === null) return resp === 2 ? lua.pushBoolean(false) : lua.pushNil();
  if (typeof reply !== 'object') return lua.pushNumber(Number(reply));
  if (!lua.hasSpace(4)) lua.error('stack overflow');
  if (isList(reply)) return pushList(lua, reply, resp);
  switch (reply.type) {
    case 'error':
      return pushError(lua, beforeNul(reply.message).replace(/[\r\n]/g, ' '));
    case 'status':
      return pushWrapped(lua, 'ok', () => lua.pushString(reply.text));
    case 'null-array':
      return pushReply(lua, null, resp);
    case 'boolean':
      return resp === 2 ? lua.pushNumber(Number(reply.value)) : lua.pushBoolean(reply.value);
    case 'double':
      if (resp === 2) return lua.pushString(formatDouble(reply.value));
      return pushWrapped(lua, 'double', () => lua.pushNumber(reply.value));
    case 'big-number':
      if (resp === 2) return lua.pushString(reply.digits);
      return pushWrapped(lua, 'big_number', () => lua.pushString(reply.digits));
    case 'verbatim':
      if (resp === 2) return lua.pushString(reply.text);
      return pushWrapped(lua, 'verbatim_string', () => {
        lua.pushTable();
        lua.setFields({ string: reply.text, format: reply.format });
      });
    case 'push':
    case 'map':
    case 'set':
      if (resp === 2 || reply.type === 'push') return pushList(lua, reply.items, resp);
      return pushWrapped(lua, reply.type, () => {
        lua.pushTable();
        reply.items.forEach((item, at) => {
          pushReply(lua, item, resp);
          if (reply.type === 'set') lua.pushBoolean(true);
          if (reply.type === 'set' || at % 2 === 1) lua.setEntry();
        });
      });
  }
}

export const errorReply = (message: string): RedisError => new RedisError(trimLineBreaks(message));

interface ReplyRules {
  /** The version that the script has selected. */
  readonly resp: RespVersion;
  /** The cluster version. */
  readonly release: number;
}

/** Returns the keys of the table on top of the stack, each followed by its value if `hasValues`. */
function entriesOf(lua: Lua, hasValues: boolean, rules: ReplyRules, depth: number): Reply[] {
  const items: Reply[] = [];
  for (lua.pushNil(); lua.next();) {
    lua.pushCopy(-2);
    items.push(popReply(lua, rules, depth + 1));
    if (hasValues) items.push(popReply(lua, rules, depth + 1));
    else lua.pop();
  }
  return items;
}

/** Returns a field of the table on top of the stack, or null unless it is a string. */
function stringField(lua: Lua, name: string): string | null {
  const text = lua.pushField(name) === STRING ? lua.string(-1) : null;
  lua.pop();
  return text;
}

/** Returns the reply for a special field whose value is on top of the stack, or null if its type is wrong. */
function specialReply(lua: Lua, field: string, rules: ReplyRules, depth: number): Reply {
  const type = lua.type(-1);
  if (type === NUMBER) return field === 'double' ? double(lua.number(-1)) : null;
  if (type === STRING) {
    lua.spend(COST.error);
    if (field === 'err') return errorReply(beforeNul(lua.string(-1)));
    if (field === 'ok') return status(beforeNul(lua.string(-1)));
    if (field === 'big_number') return { type: 'big-number', digits: lua.string(-1).replace(/[\r\n]/g, ' ') };
  } else if (type === TABLE) {
    if (field === 'map') return map(entriesOf(lua, true, rules, depth));
    if (field === 'set') return set(entriesOf(lua, false, rules, depth));
    if (field !== 'verbatim_string') return null;
    const [format, text] = [stringField(lua, 'format'), stringField(lua, 'string')];
    if (format !== null && text !== null) return { type: 'verbatim', format: beforeNul(format), text };
  }
  return null;
}

function tableReply(lua: Lua, rules: ReplyRules, depth: number): Reply {
  if (depth > REPLY_DEPTH_MAX || !lua.hasSpace(6)) {
    lua.spend(COST.error);
    return new RedisError('ERR reached lua stack limit');
  }
  const isPlain = supports(rules.release, 'plainReplyTables') && !lua.hasNodes(-1);
  for (const field of isPlain ? [] : SPECIAL_FIELDS) {
    const reply = lua.pushField(field) === NIL ? null : specialReply(lua, field, rules, depth);
    lua.pop();
    if (reply !== null) return reply;
  }
  const items: Reply[] = [];
  while (lua.pushElement(items.length + 1) !== NIL) items.push(popReply(lua, rules, depth + 1));
  lua.pop();
  return items;
}

/** Pops the result of a script. */
export function popReply(lua: Lua, rules: ReplyRules, depth = 1): Reply {
  const type = lua.type(-1);
  let reply: Reply = null;
  lua.spend(VALUE_WORK);
  lua.countCopy(type === TABLE ? MEMORY.aggregate : MEMORY.item);
  if (type === STRING) {
    reply = lua.string(-1);
  } else if (type === NUMBER) {
    const value = toLong(lua.number(-1));
    reply = Number.isSafeInteger(value) ? value : BigInt(value);
  } else if (type === BOOLEAN) {
    const value = lua.pointer(-1) !== 0;
    reply = rules.resp === 3 ? { type: 'boolean', value } : value ? 1 : null;
  } else if (type === TABLE) {
    reply = tableReply(lua, rules, depth);
  }
  lua.pop();
  return reply;
}
