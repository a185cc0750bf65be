#!/bin/sh
# The commands of the chart's Redis mode. The first argument names one of the functions at the end.
set -eu

CONFIG=/etc/kvraft
PASSWORDS=/etc/kvraft-passwords
COPY=/tmp/copy

fail() {
  echo "$1" >&2
  exit 2
}

# Prints the password under a key of the Secret, without the line ending that `kubectl create secret --from-file` keeps.
password() { printf %s "$(cat "$PASSWORDS/$1")"; }

# Like `password`, as a quoted value for redis.conf.
quoted() { printf '"%s"' "$(password "$1" | od -An -v -tx1 | tr -d '\n' | sed 's/ /\\x/g')"; }

has_password() { [ -f "$PASSWORDS/$1" ] && [ -n "$(password "$1")" ]; }

# Prints the directive for a user, given its name, its key in the Secret and its rules.
user() {
  has_password "$2" || fail "the Secret $PASSWORDS_SECRET needs the key $2, with the password of the user $1"
  printf 'user %s on' "$1"
  for key in "$2" "$2-previous"; do
    if has_password "$key"; then printf ' #%s' "$(password "$key" | sha256sum | cut -d ' ' -f 1)"; fi
  done
  printf ' %s\n' "$3"
}

credentials() {
  user default "$PASSWORD_KEY" '~* &* +@all'
  while read -r name rules; do
    if [ -n "$name" ]; then user "$name" "$name" "$rules"; fi
  done <"$CONFIG/users"
  printf 'requirepass %s\n' "$(quoted "$PASSWORD_KEY")"
  # The cluster learns a new password only when pod 0 restarts, which is the last one.
  if has_password "$PASSWORD_KEY-previous"; then key=$PASSWORD_KEY-previous; else key=$PASSWORD_KEY; fi
  printf 'masterauth %s\n' "$(quoted "$key")"
}

# Prints whether the cluster is `unused` (it has never had a key), `restoring` or `used`. Fails without a leader.
usage() {
  kvraft status --json | node --eval '
    const { servers = [], problems = [] } = JSON.parse(fs.readFileSync(0, "utf8") || "{}");
    const leader = servers.find((server) => server.up && server.leaderId === server.id);
    if (leader === undefined) process.exit(4);
    const isRestoring = problems.some(({ code }) => code === "restore-incomplete");
    console.log(isRestoring ? "restoring" : leader.version > 0 ? "used" : "unused");'
}

# Runs a server. Standard input keeps the passwords out of its arguments.
serve() {
  # `kvraft redis-server` would ignore that data, and start an empty cluster beside it.
  for data in "${KVRAFT_PATH%/*}"/server-*; do
    [ ! -e "$data" ] || fail "$data is from a release without redis.enabled: unset that value, or use new volumes"
  done
  directives=
  if [ -n "${PASSWORD_KEY-}" ]; then directives=$(credentials); fi
  exec kvraft redis-server "$CONFIG/redis.conf" "$@" - <<DIRECTIVES
$directives
DIRECTIVES
}

# Requests a path of the HTTP port with the server's certificate, which the kubelet's own probes cannot present.
probe() {
  exec node --eval '
    const [cert, key] = ["crt", "key"].map((type) => fs.readFileSync(process.argv[1] + "/tls." + type));
    const target = { host: os.hostname(), port: process.env.KVRAFT_HTTP_PORT, path: process.argv[2] };
    https.get({ ...target, cert, key, rejectUnauthorized: false }, ({ statusCode }) => process.exit(statusCode === 200 ? 0 : 1));
  ' "$CONFIG/tls" "$1"
}

has_initial_data() {
  [ "$(usage)" = used ] ||
    fail 'waiting for redis.initialData: see the log of its Job; after the loss of all volumes, restore a backup'
}

# Succeeds if the cluster has a leader, and would lose its quorum without this pod, although it has other voters.
is_needed() {
  kvraft status --json | node --eval '
    const { servers = [] } = JSON.parse(fs.readFileSync(0, "utf8") || "{}");
    const { voters = [], places = [] } = servers.find((server) => server.up && server.leaderId === server.id) ?? {};
    const isOwn = (id) => places.find((place) => place.id === id)?.at?.host.startsWith(process.env.POD_NAME + ".");
    const others = servers.filter(({ id, up, leaderId }) => up && leaderId !== null && voters.includes(id) && !isOwn(id));
    process.exit(voters.length > 1 && 2 * others.length <= voters.length ? 0 : 1);'
}

# Delays the stop of a server. The argument is the name of the Service, which is gone after an uninstallation.
before_stop() {
  # The server keeps serving until the Service has stopped routing to it.
  sleep 5
  while is_needed && getent hosts "$1" >/dev/null; do
    echo 'cannot stop yet: the cluster would lose its quorum; repair or delete the pod that is down' >/proc/1/fd/2
    sleep 5
  done
}

# Copies a running Redis to $COPY/dump.rdb, through a server of its own. A failure thus leaves no keys in the cluster.
copy_redis() (
  unset KVRAFT_SERVERS KVRAFT_USER KVRAFT_PASSWORD KVRAFT_CA KVRAFT_CERT KVRAFT_KEY
  rm -rf "$COPY.partial"
  mkdir "$COPY.partial"
  cd "$COPY.partial"
  KVRAFT_MEMORY_BYTES_MAX=256MiB KVRAFT_REPLICAS=0 kvraft redis-server --daemonize yes --pidfile pid --loglevel warning \
    --port 0 --unixsocket socket --databases 10000 --save ''
  server=$(cat pid)
  status=0
  kvraft import redis "$@" || status=$?
  kill "$server"
  while [ -e pid ]; do sleep 1; done
  [ "$status" = 0 ] || exit "$status"
  kvraft redis-server --write-back
  mkdir -p "$COPY"
  mv dump.rdb "$COPY"
)

# Loads the initial data from `file <path>` or `redis <url>`. A restore without --yes never replaces keys, and locks clients out.
load() {
  until state=$(usage); do
    echo 'waiting for the servers' >&2
    sleep 5
  done
  source=$1
  shift
  if [ "$state" = used ]; then
    echo 'the cluster has had other data, so nothing is loaded' >&2
  elif [ "$source" = file ]; then
    kvraft restore --start-over "$@"
  else
    # An interrupted restore resumes with the same file. A new pod has to make another one.
    [ -f "$COPY/dump.rdb" ] || copy_redis "$@"
    kvraft restore --start-over "$COPY/dump.rdb"
  fi
}

"$@"
