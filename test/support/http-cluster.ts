import { ProcessCluster, until } from './processes.ts';

/** Starts a server for each HTTP port. Resolves when all of them, not only a majority, are ready for requests. */
export async function startHttpCluster(
  ports: readonly number[],
  extra: object = {},
  extraOf: (id: number) => object = () => ({}),
): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.create(ports.length, extra, (id) => ({
    HttpPort: ports[id],
    ...extraOf(id),
  }));
  cluster.startAll();
  return cluster.preparedBy(async () => {
    await cluster.leader();
    for (const port of ports)
      await until('every server is ready', () =>
        fetch(`http://127.0.0.1:${port}/readyz`).then(
          ({ ok }) => ok,
          () => false,
        ),
      );
  });
}
