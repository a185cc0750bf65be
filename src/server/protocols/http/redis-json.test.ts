import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeReply, OK, RedisError, type Reply } from '../../../api/redis/reply.ts';
import { answerJson, parseAnswer } from '../../../api/collections/commands.ts';
import { repliesJson } from './redis-json.ts';

test('the chunks of a reply are small, and together they are its JSON', () => {
  const utf8 = (text: string): string => Buffer.from(text).toString('latin1');
  const replies: Reply[] = [
    [],
    [null, 1, 2n ** 60n, '', 'a\r\nb', '\xff', OK, new RedisError('ERR no'), [], [[[1], []], 2], [[3]]],
    [utf8('a€😀'.repeat(20_001)), '\xff'.repeat(100_001), '\0'.repeat(200_000)],
    [Array.from({ length: 20_000 }, (_, at) => `member ${at}\0\0`)],
  ];
  for (const reply of replies) {
    const encoded = encodeReply(reply, 2);
    const chunks = [...repliesJson(encoded)];
    assert.equal(chunks.join(''), `${JSON.stringify({ replies: answerJson(parseAnswer(encoded)) })}\n`);
    assert.ok(chunks.every(({ length }) => length < 400_000));
  }
});
