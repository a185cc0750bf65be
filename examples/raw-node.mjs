// Three nodes of the Raft algorithm agree on one entry, without disk, network or clock.
import { RawNode, createPrng, defaultTuning, emptyState } from 'kvraft/raft';

const ids = [1, 2, 3];
const initial = emptyState(ids);
const nodes = new Map(
  ids.map((id) => [id, new RawNode({ ...defaultTuning, id, initial, prng: createPrng(id) })]),
);

/** Handles a node's pending work and returns its outgoing messages. */
function work(node) {
  const messages = [];
  while (node.hasReady()) {
    const ready = node.ready();
    messages.push(...ready.messages); // can be sent immediately
    // Write ready.hardState and ready.entries to the disk here, and sync them.
    node.persisted(ready.seq);
    messages.push(...ready.messagesAfterAppend); // only after the sync
    for (const { index, data } of ready.committedEntries) {
      if (data.length > 0) console.log(`${node.id} applies ${Buffer.from(data).toString()}`);
      node.applied(index);
    }
  }
  return messages;
}

/** Ticks every node, then delivers all messages. A real network may drop some. */
function tick() {
  for (const node of nodes.values()) node.tick();
  const messages = [...nodes.values()].flatMap(work);
  for (const message of messages) {
    const receiver = nodes.get(message.to);
    receiver.step(message);
    messages.push(...work(receiver));
  }
}

const leader = () => [...nodes.values()].find(({ role }) => role === 'leader');
while (leader() === undefined) tick();
leader().propose(Buffer.from('hello'), 0);
while ([...nodes.values()].some(({ appliedIndex }) => appliedIndex < 2)) tick();
// → 3 applies hello
// → 1 applies hello
// → 2 applies hello
