import assert from 'node:assert/strict';
import { test } from 'node:test';
import { makeServer, TestClient } from '#test/support/server/protocols/text/connection.js';

test('a client that half-closes gets its replies before the connection closes', () => {
  const server = makeServer();
  const client = new TestClient(server);
  client.send('set k 0 1\r\nx\r\nget k\r\nget unfinished');
  client.connection.ended();
  assert.equal(client.stream.ended, false);
  server.service.finishWrite();
  assert.equal(client.stream.ended, false);
  server.service.finishRead();
  assert.equal(client.stream.take(), 'OK 1\r\nVALUE 1\r\nx\r\n');
  assert.equal(client.stream.ended, true);
});

test('an idle connection closes as soon as its client half-closes', () => {
  const client = new TestClient(makeServer());
  client.connection.ended();
  assert.equal(client.stream.ended, true);
  assert.equal(client.stream.writes, 0);
});

test('a value that its client did not finish is not stored', () => {
  const server = makeServer();
  const client = new TestClient(server);
  client.send('set k 0 3\r\nabc');
  client.connection.ended();
  assert.equal(server.service.writes.length, 0);
  assert.equal(server.admission.inFlightBytes, 0);
});

test('unparsable input gets its error in order, then the connection closes and ignores further input', () => {
  const server = makeServer();
  const client = new TestClient(server);
  client.send('set k 0 1\r\nx\r\nset l 0 1\r\nyyy\r\ndelete k\r\n');
  client.send('delete k\r\n');
  assert.equal(client.stream.ended, false);
  server.service.finishAll();
  assert.equal(client.stream.take(), 'OK 1\r\nERR_CMD_ERR\r\n');
  assert.equal(client.stream.ended, true);
  assert.ok(server.service.records.has('k'));
});

test('unparsable input with noreply closes the connection without an error', () => {
  const client = new TestClient(makeServer());
  client.send('set l 0 1 noreply\r\nyyy\r\n');
  assert.equal(client.stream.take(), '');
  assert.equal(client.stream.ended, true);
});

test('the writes of a disconnected client execute, its reads do not, and all memory is released', () => {
  const server = makeServer();
  const { service, admission } = server;
  const client = new TestClient(server);
  client.send('set a 0 1\r\n1\r\n', 'get a\r\nset b 0 1\r\n2\r\nget b\r\nset c 0 100\r\nhalf');
  client.vanish();
  assert.equal(admission.connections, 0);
  assert.ok(admission.inFlightBytes > 0);
  service.finishWrite();
  assert.equal(service.barriers.length, 0);
  service.finishWrite();
  assert.deepEqual([...service.records.keys()], ['a', 'b']);
  assert.equal(service.writes.length + service.barriers.length, 0);
  assert.equal(admission.inFlightBytes, 0);
  assert.equal(client.stream.writes, 0);
});

test('a client can disconnect during a read barrier without causing an error', () => {
  const server = makeServer();
  const client = new TestClient(server);
  client.send('get a\r\n', 'get b\r\n');
  client.vanish();
  server.service.finishRead();
  assert.equal(client.stream.writes, 0);
  assert.equal(server.service.barriers.length, 0);
  assert.equal(server.admission.inFlightBytes, 0);
});

test('stop answers received requests, ignores new ones and closes the connection', () => {
  const server = makeServer();
  const client = new TestClient(server);
  client.send('set a 0 1\r\n1\r\n', 'set b 0 1\r\n2\r\n');
  client.connection.stop();
  client.send('set c 0 1\r\n3\r\n');
  server.service.finishAll();
  assert.equal(client.stream.take(), 'OK 1\r\nOK 2\r\n');
  assert.equal(client.stream.ended, true);
  assert.equal(server.service.records.has('c'), false);
});
