// Divides BullMQ queues between clusters. Pass `connectionOf(name)` as the `connection` of each Queue, Worker and
// QueueEvents. The queues of a flow must stay in one cluster.
const clusters = {
  a: ['a0.example:6379', 'a1.example:6379', 'a2.example:6379'],
  b: ['b0.example:6379', 'b1.example:6379', 'b2.example:6379'],
};
const clusterOf = { mail: 'a', invoices: 'a', thumbnails: 'b' };

export const connectionOf = (queue) => ({
  name: 'kvraft',
  sentinels: clusters[clusterOf[queue]].map((address) => {
    const [host, port] = address.split(':');
    return { host, port: Number(port) };
  }),
  failoverDetector: true,
  sentinelCommandTimeout: 1000,
});
