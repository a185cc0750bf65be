#!/bin/sh
# The commands of the chart's Redis mode. The first argument names one of the functions at the end.
set -eu

CONFIG=/etc/kvraft
PASSWORDS=/etc/kvraft-passwords
# Exists while an import has copied only some of the keys. A restore needs no such mark, because it locks clients out.
IMPORT_MARK=.kvraft/initial-import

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

import_mark() { kvraft range "$IMPORT_MARK"; }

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

# Succeeds once the cluster has its initial data. Setting the mark makes a cluster `used`, so the order of the checks matters.
has_initial_data() {
  [ "$(usage)" = used ] && mark=$(import_mark) && [ -z "$mark" ] && return
  fail 'waiting for redis.initialData: see the log of its Job; after the loss of all volumes, restore a backup'
}

# Loads the initial data with `restore <path>` or `import redis <url>`, unless the cluster has had other data.
load() {
  mark=
  until state=$(usage) && { [ "$state" = restoring ] || { mark=$(import_mark) && state=$(usage); }; }; do
    echo 'waiting for the servers' >&2
    sleep 5
  done
  if [ "$state" = used ] && [ -z "$mark" ]; then
    echo 'the cluster already has its data' >&2
  elif [ "$1" = import ]; then
    kvraft put "$IMPORT_MARK" incomplete >/dev/null
    kvraft "$@" --existing replace --delete-others
    kvraft delete "$IMPORT_MARK" >/dev/null
  elif [ -n "$mark" ]; then
    kvraft "$@" --yes --keep-in /tmp
  else
    kvraft "$@"
  fi
}

"$@"
