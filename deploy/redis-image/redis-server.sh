#!/bin/sh
# `redis-server` and `valkey-server` in the image, and through redis-sentinel.sh its Sentinel. Adds the settings that other images take
# from variables and mounts, or refuses them. See docs/redis-server.md#image.
# Variables with flags are split into words, but their words are not patterns.
set -euf

note() { echo "kvraft: $*" >&2; }

refuse() {
  note "$*"
  exit 2
}

# Prints REDIS_<name>, or else VALKEY_<name>, in which a master can also be a primary.
setting() {
  case $1 in
    MASTER_*) set -- "$1" "VALKEY_PRIMARY_${1#MASTER_}" ;;
  esac
  printenv "REDIS_$1" "VALKEY_$1" ${2-} | grep -m 1 . || true
}

# Like `setting`, but the file in <name>_FILE takes precedence.
secret() {
  file=$(setting "$1_FILE")
  if [ -z "$file" ]; then setting "$1"; else grep . "$file" || refuse "the password file $file is missing or empty"; fi
}

# Prints a variable of Bitnami's images with advice, unless it is empty or matches the values that change nothing.
unsupported() {
  case $(setting "$1") in
    '' | $2) ;;
    *) printf '\n  %s' "REDIS_$1 or VALKEY_$1: $3" ;;
  esac
}

# The image itself has only the links to libos.sh there.
has_bitnami_files() {
  find /opt/bitnami -mindepth 1 ! -path /opt/bitnami/scripts ! -lname '*/libos.sh' 2>/dev/null | grep -q .
}

start() { exec "$(dirname "$(readlink -f "$0")")/kvraft.sh" redis-server "$@"; }

# Bitnami's Sentinel has an image of its own, so only its variables distinguish it from a server.
is_bitnami_sentinel() {
  [ -z "$(setting REPLICATION_MODE)" ] && [ ! -e kvraft ] && [ ! -e dump.rdb ] && [ ! -e appendonlydir ] &&
    printenv | grep -Eq '^(REDIS|VALKEY)_((MASTER|PRIMARY)_(HOST|SET)|SENTINEL_(QUORUM|DOWN_AFTER_MILLISECONDS|FAILOVER_TIMEOUT))=.'
}

# This is how the user of Bitnami's images asks for a server that other machines can use without a password.
case ${ALLOW_EMPTY_PASSWORD-} in
  [yYtT1]*) export KVRAFT_PROTECTED_MODE="${KVRAFT_PROTECTED_MODE:-false}" ;;
esac

# Opstree's own images turn the operator's variables into a configuration, including the password for replication and TLS.
case $#:${SETUP_MODE-} in
  0:replication | 0:sentinel | 0:cluster)
    refuse "this image does not read the variables of Opstree's operator (SETUP_MODE=$SETUP_MODE):" \
      "turn on the operator's feature gate GenerateConfigInInitContainer" ;;
esac

# That operator starts every pod as a master, and sends SLAVEOF only while it runs and all pods are ready. Until then, a pod that has
# lost its volume, or has the files of a replica, would be a second master.
if [ "${SETUP_MODE-}" = replication ] && [ -z "${KVRAFT_REPLICAS-}" ]; then
  [ -e kvraft ] || note "a single server serves no data until Opstree's operator links it to another: with clusterSize 1, set KVRAFT_REPLICAS=0"
  export KVRAFT_REPLICAS=1
fi

if [ "$*" = --sentinel ] || { [ $# = 0 ] && is_bitnami_sentinel; }; then
  found=$(
    unsupported SENTINEL_TLS_ENABLED '[nNfF0]*' 'add tls-port and the other TLS directives'
    ! has_bitnami_files || printf '\n  %s' 'the files in /opt/bitnami: name your sentinel.conf in the command'
  )
  [ -z "$found" ] || refuse "this image does not read these settings of Bitnami's. Give the container the command" \
    "redis-sentinel <file>, and replace them:$found"
  name=$(setting MASTER_SET) host=$(setting MASTER_HOST) port=$(setting MASTER_PORT_NUMBER) quorum=$(setting SENTINEL_QUORUM)
  if [ -z "$name" ] && printenv | grep -q '^VALKEY_\(PRIMARY\|SENTINEL\)_'; then
    name=myprimary host=${host:-valkey}
  fi
  name=${name:-mymaster}
  set -- --sentinel monitor "$name" "${host:-redis}" "${port:-6379}" "${quorum:-2}"
  for row in MASTER_USER=auth-user MASTER_PASSWORD=auth-pass SENTINEL_DOWN_AFTER_MILLISECONDS=down-after-milliseconds; do
    value=$(secret "${row%=*}")
    [ -z "$value" ] || set -- "$@" --sentinel "${row#*=}" "$name" "$value"
  done
  for row in SENTINEL_ANNOUNCE_IP=announce-ip SENTINEL_ANNOUNCE_PORT=announce-port SENTINEL_ANNOUNCE_HOSTNAMES=announce-hostnames; do
    value=$(setting "${row%=*}")
    [ -z "$value" ] || set -- "$@" --sentinel "${row#*=}" "$value"
  done
  for row in SENTINEL_PORT_NUMBER=port SENTINEL_PASSWORD=requirepass; do
    value=$(secret "${row%=*}")
    [ -z "$value" ] || set -- "$@" "--${row#*=}" "$value"
  done
  note "running a Sentinel for $name, as the container's variables describe; for a server, set REDIS_REPLICATION_MODE=master"
  start "$@"
fi

case " $* " in
  *' --sentinel '*) start "$@" ;;
  *' --dir '*) ;;
  *) [ ! -e /bitnami ] || refuse 'a volume is mounted in /bitnami, but this image keeps its data in /data:' \
    "mount Bitnami's data directory there, and add --appendonly yes to REDIS_EXTRA_FLAGS" ;;
esac

# A user of the default image expects its variables to protect this one too.
password=${KVRAFT_PASSWORD:-$(setting PASSWORD)}
password_file=${KVRAFT_PASSWORD_FILE:-$(setting PASSWORD_FILE)}

# The images of Bitnami and Redis Stack read their variables only if the container has no command of its own.
# The flags that kvraft's messages ask for do not count, because following that advice must not remove the password.
if [ $# = 0 ] || [ "$1" = --use-data ] || [ "$1" = --skip-unsupported ]; then
  found=$(
    unsupported TLS_ENABLED '[nNfF0]*' 'add --port 0, --tls-port and the other TLS directives'
    unsupported ACLFILE '' 'add --aclfile <file>'
    unsupported DISABLE_COMMANDS '' "add --rename-command <command> '' for each command"
    unsupported ALLOW_REMOTE_CONNECTIONS '[yYtT1]*' 'add --bind 127.0.0.1'
    ! has_bitnami_files || printf '\n  %s' 'the files in /opt/bitnami: name your redis.conf as the first argument'
  )
  [ -z "$found" ] || refuse "this image does not read these settings of Bitnami's. Give the container the command" \
    "redis-server --appendonly yes --requirepass <password>, and replace them:$found"
  set -- ${REDIS_ARGS-} ${REDIS_EXTRA_FLAGS-} "$@"
  case $(setting REPLICATION_MODE) in
    '' | master | primary) ;;
    slave | replica)
      host=$(setting MASTER_HOST) port=$(setting MASTER_PORT_NUMBER)
      value=$(secret MASTER_PASSWORD)
      [ -n "$host" ] || refuse 'a replica needs REDIS_MASTER_HOST or VALKEY_PRIMARY_HOST: set it to the host of the first server'
      [ -z "$value" ] || set -- --masterauth "$value" "$@"
      set -- --replicaof "$host" "${port:-6379}" "$@"
      ;;
    *) refuse 'REDIS_REPLICATION_MODE or VALKEY_REPLICATION_MODE must be master, primary, slave or replica' ;;
  esac
  for row in OVERRIDES_FILE=include PORT_NUMBER=port AOF_ENABLED=appendonly \
    REPLICA_IP=replica-announce-ip REPLICA_PORT=replica-announce-port; do
    value=$(setting "${row%=*}")
    [ -z "$value" ] || set -- "--${row#*=}" "$value" "$@"
  done
  rules=$(setting RDB_POLICY | tr '#' ' ')
  case $rules/$(setting RDB_POLICY_DISABLED) in
    ?*/* | /[yYtT1]*) set -- --save "$rules" "$@" ;;
  esac
  directory=$(setting DATA_DIR)
  case ${directory%/} in
    '' | /data) ;;
    # Version 0.5 did not read this variable.
    *) if [ -e /data/kvraft ]; then
      note "ignoring REDIS_DATA_DIR, because this server already has its data in /data"
    else set -- --dir "$directory" "$@"; fi ;;
  esac
  [ -z "$password_file" ] || password=$(cat "$password_file")
  if [ -n "$password$password_file" ]; then
    [ -n "$password" ] || refuse "the password file $password_file is empty"
    note "clients need the password from the environment; to run without one, use the command: redis-server --requirepass ''"
    set -- --requirepass "$password" "$@"
  fi
  [ ! -e /redis-stack.conf ] || set -- /redis-stack.conf "$@"
elif [ -n "$password$password_file${REDIS_ARGS-}${REDIS_EXTRA_FLAGS-}" ]; then
  case "$* ${VALKEY_EXTRA_FLAGS-}" in
    *--requirepass*) ;;
    *) note 'the container has a command, so REDIS_PASSWORD, REDIS_ARGS and similar variables have no effect:' \
      'only requirepass in the command or in redis.conf sets a password' ;;
  esac
fi

start "$@" ${VALKEY_EXTRA_FLAGS-}
