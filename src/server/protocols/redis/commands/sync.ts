/**
 * REPLCONF and SYNC, as far as `redis-cli --rdb` and `--functions-rdb` use them: the client gets a dump, and then the connection
 * closes. A replica would also need the later writes, so it is refused. It announces options that REPLCONF rejects, and SYNC needs an
 * accepted one.
 */
import { randomBytes } from 'node:crypto';
import { OK } from '../../../../api/redis/reply.ts';
import { KvraftError } from '../../../../common/errors.ts';
import { option } from '../../../../state/redis/arguments.ts';
import type { StateDump } from '../../../service/kv-service.ts';
import type { Handlers, RedisClient, Result, ResultOrTask, Transfer } from '../redis-client.ts';
import { Encoded, error, SYNTAX_ERROR } from '../wire/resp-replies.ts';
import { CONTACT_OPTION } from '../replication.ts';
import { asAdministrator } from './as-administrator.ts';
import { answerContact } from './contact.ts';

const NO_REPLICAS =
  'kvraft manages replication itself, and sends dumps only to redis-cli --rdb, from version 6';

const OPTIONS = { eof: 'capa eof', noStream: 'rdb-only 1', onlyLibraries: 'rdb-filter-only functions' };

function configureReplication(client: RedisClient, [, ...words]: readonly string[]): ResultOrTask {
  if (words.length % 2 !== 0) return SYNTAX_ERROR;
  const { replication } = client.setup.cluster;
  if (replication !== undefined && words.length === 2 && option(words[0]) === CONTACT_OPTION)
    return answerContact(client, replication, words[1] as string);
  const options = words.flatMap((word, at) =>
    at % 2 === 0 ? `${option(word)} ${option(words[at + 1])}` : [],
  );
  const unknown = options.find((each) => !Object.values(OPTIONS).includes(each));
  if (unknown !== undefined)
    return error(`ERR Unrecognized REPLCONF option: ${unknown.slice(0, 128)}: ${NO_REPLICAS}`);
  client.takesDumps ||= options.includes(OPTIONS.eof);
  client.dumpsOnlyLibraries ||= options.includes(OPTIONS.onlyLibraries);
  return OK;
}

function sync(client: RedisClient): ResultOrTask {
  if (!client.takesDumps) return asAdministrator(client, 'sync', (done) => done(error(`ERR ${NO_REPLICAS}`)));
  return (done) =>
    client.setup.service.backups.openSyncDump(client.principal, client.dumpsOnlyLibraries, (dump) => {
      if (dump instanceof KvraftError) return done(dump);
      client.transfer = new DumpTransfer(client, dump, done);
      if (client.connection.isOpen) client.transfer.resume();
      else client.transfer.abort();
    });
}

/** Sends a dump as fast as the client reads it. Its length is unknown at the start, so a random mark precedes and follows it. */
class DumpTransfer implements Transfer {
  readonly #client: RedisClient;
  readonly #dump: StateDump;
  readonly #done: (result: Result) => void;
  readonly #mark = randomBytes(20).toString('hex');
  #hasBegun = false;
  #isQueued = false;

  constructor(client: RedisClient, dump: StateDump, done: (result: Result) => void) {
    this.#client = client;
    this.#dump = dump;
    this.#done = done;
  }

  resume(): void {
    if (this.#isQueued) return;
    this.#isQueued = true;
    const { setup, principal } = this.#client;
    setup.admission.longAnswers.add(() => {
      this.#isQueued = false;
      if (this.#client.transfer === this) principal.guard.run(() => (this.#isQueued = this.#step()));
      return this.#isQueued;
    });
  }

  abort(): void {
    this.#end(new Encoded(''));
  }

  /** Returns true if another step can follow at once. */
  #step(): boolean {
    const { connection } = this.#client;
    const chunk = this.#next();
    if (chunk instanceof KvraftError && this.#hasBegun) this.abort();
    else if (chunk instanceof KvraftError) this.#end(chunk);
    else if (chunk === null) this.#end(new Encoded(this.#mark));
    else if (chunk.length === 0) return true;
    else {
      if (!this.#hasBegun) connection.sendPart(`$EOF:${this.#mark}\r\n`);
      this.#hasBegun = true;
      return connection.sendPart(chunk);
    }
    return false;
  }

  #next(): Buffer | null | KvraftError {
    const { setup, principal } = this.#client;
    try {
      return setup.service.backups.recheckDump(principal) ?? this.#dump.next();
    } catch (failure) {
      if (failure instanceof KvraftError) return failure;
      this.#dump.close();
      throw failure;
    }
  }

  #end(result: Result): void {
    this.#dump.close();
    this.#client.transfer = null;
    this.#client.isQuitting = true;
    this.#done(result);
  }
}

export const syncHandlers = {
  replconf: configureReplication,
  sync,
} satisfies Handlers;
