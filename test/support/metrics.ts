/** Reads one sample from a server's `/metrics`. `name` includes its labels. Returns NaN if the server has no such sample. */
export async function readMetric(port: number, name: string): Promise<number> {
  const lines = (await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()).split('\n');
  return Number(lines.find((line) => line.startsWith(`${name} `))?.slice(name.length));
}
