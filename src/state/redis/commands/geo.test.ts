import assert from 'node:assert/strict';
import { test } from 'node:test';
import { textOf } from '../../../base/byte-strings.ts';
import { assertPagedReplies, assertReplies, Redis, wordsOf } from '#test/support/state/redis/redis.js';

const CITIES =
  'geoadd g 13.405 52.52 berlin 2.3522 48.8566 paris -0.1276 51.5072 london 4.9041 52.3676 amsterdam';

test('positions, geohashes and distances have the digits of Redis', () => {
  assertReplies([
    [CITIES, 4],
    ['zscore g paris', '3663832779122514'],
    ['geopos g london none', [['-0.12760072946548462', '51.50720053692975853'], null]],
    ['geohash g berlin none', ['u33dc0cppj0', null]],
    ['geodist g paris berlin', '877711.1349'],
    ['geodist g paris london MI', '213.5204'],
    ['geodist g paris paris', '0.0000'],
    ['geodist g paris none', null],
    ['geoadd g nx 0 0 paris', 0],
    ['geoadd g xx ch 180 85.05112878 paris 0 0 new', 1],
    ['geopos g paris', [['180', '85.0511287799999991']]],
    ['geohash g paris', ['bp05b5048p0']],
  ]);
});

test('searches return their matches in the order of Redis', () => {
  assertReplies([
    [CITIES, 4],
    ['georadius g 4 51 700 km', ['paris', 'amsterdam', 'berlin', 'london']],
    ['georadius_ro g 4 51 700 km desc', ['berlin', 'london', 'paris', 'amsterdam']],
    [
      'georadius g 4 51 700 km count 1 withcoord withhash withdist',
      [['amsterdam', '164.3910', 3665667335078076, ['4.90410000085830688', '52.36759896086155663']]],
    ],
    ['georadius g 4 51 700 km count 1 any', ['paris']],
    ['georadiusbymember g london 350 km', ['london', 'paris']],
    ['geosearch g frommember amsterdam bybox 1200 300 km asc', ['amsterdam', 'london', 'berlin']],
    ['geosearch g fromlonlat -170 -80 byradius inf m', ['london', 'paris', 'amsterdam', 'berlin']],
    ['geosearch none frommember a byradius 1 m', []],
    ['geoadd g 179.9 0 west -179.9 0 east', 2],
    [
      'georadiusbymember_ro g west 30 km withdist',
      [
        ['west', '0.0000'],
        ['east', '22.2454'],
      ],
    ],
  ]);
});

test('a search stores positions or distances, and an empty result deletes the destination', () => {
  assertReplies([
    [CITIES, 4],
    ['georadius g 4 51 200 km store out', 1],
    ['geohash out amsterdam', ['u173zt5p3g0']],
    ['geosearchstore out g frommember paris byradius 500 km desc count 2 storedist', 2],
    ['zrange out 0 -1 withscores', ['london', '343.62684339193123', 'amsterdam', '429.98267480351547']],
    ['georadiusbymember g paris 400 km store g', 2],
    ['georadius g 0 0 1 m storedist out', 0],
    ['exists out', 0],
  ]);
});

test('invalid geospatial arguments change nothing', () => {
  assertReplies([
    ['geoadd g 0 0 a 181 0.0078125 b', new Error('ERR invalid longitude,latitude pair 181.000000,0.007812')],
    ['exists g', 0],
    [CITIES, 4],
    ['geoadd g nx xx 0 0 a', new Error('ERR syntax error')],
    ['geodist g a b yd', new Error('ERR unsupported unit provided. please use M, KM, FT, MI')],
    ['georadius g 0 0 -1 m', new Error('ERR radius cannot be negative')],
    ['georadius g 0 0 1 m any', new Error('ERR the ANY argument requires COUNT argument')],
    ['georadius_ro g 0 0 1 m store out', new Error('ERR syntax error')],
    [
      'georadius g 0 0 1 m store out withdist',
      new Error(
        'ERR STORE option in GEORADIUS is not compatible with WITHDIST, WITHHASH and WITHCOORD options',
      ),
    ],
    ['georadiusbymember g none 1 m', new Error('ERR could not decode requested zset member')],
    ['geosearch g frommember paris fromlonlat 0 0 byradius 1 m', new Error('ERR syntax error')],
  ]);
});

test('a search of a large index finds the closest and the farthest members', () => {
  assertPagedReplies([
    ['geoadd g 1500*(1.#1 2.#7 m#)', 1500],
    ['georadius g 1.5 2.4 90 km count 3', ['m450', 'm449', 'm451']],
    ['georadius g 1.5 2.4 90 km count 2 desc', ['m999', 'm998']],
    ['geosearchstore out g frommember m300 bybox 40 30 km', 298],
  ]);
});

test('in RESP3, coordinates are doubles with 17 decimals', () => {
  const { value } = assertReplies([[CITIES, 4]]).send({ resp: 3, commands: [['geopos', 'g', 'paris']] });
  assert.equal(value && textOf(value), '*1\r\n*2\r\n,2.35219806432723999\r\n,48.8565995303492997\r\n');
});

test('a search that sorts on disk has the same order, also for members at the same position', () => {
  const [inMemory, onDisk] = [new Redis(), new Redis({ workingSetBytes: 32 * 1024 })].map((redis) => {
    assert.equal(redis.call(...wordsOf('geoadd g 400*(1.#1 2 a# 1.#1 2 b#)')), 800);
    return redis.block([
      'georadiusbymember g a7 200 km desc withdist',
      'georadiusbymember g a7 200 km count 501 storedist out',
      'zrange out 0 -1 withscores',
    ]);
  });
  assert.deepEqual(onDisk, inMemory);
  assert(Array.isArray(onDisk) && onDisk[1] === 501);
});
