/** How the manual of release 5 grows `kvraft redis-server` on 10.0.0.10 into a cluster. Such scripts must keep working. */
export const growth = {
  configure: `mv kvraft/single-server kvraft/cluster
cat > kvraft/cluster/config.json << END
{
  "path": "..",
  "clusterSecretFile": "cluster-secret",
  "servers": [{ "Id": 0, "Hostname": "10.0.0.10", "ClientPort": 8000, "LogPort": 9000, "RedisPort": 6379 }]
}
END
`,
  start: `kvraft server 0 --config kvraft/cluster/config.json
`,
  register: `kvraft member add 1 10.0.0.11 --redis-port 6379 --config kvraft/cluster/config.json
kvraft member add 2 10.0.0.12 --redis-port 6379 --config kvraft/cluster/config.json
`,
  joinCluster: `KVRAFT_CLUSTER_SECRET_FILE=cluster-secret kvraft server 1 --join 10.0.0.10:9000
`,
  wait: `kvraft status --wait --config kvraft/cluster/config.json
`,
};
