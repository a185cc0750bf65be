#!/bin/bash
# `redis-cli` and `valkey-cli` in the image. Adds what Debian's program lacks: the option -t, and Valkey's names for the URI schemes
# and for the variable with the password.
[ -z "${VALKEYCLI_AUTH-}" ] || export REDISCLI_AUTH="$VALKEYCLI_AUTH"

options=() host=127.0.0.1 port=6379 socket= seconds=0
while [[ $# -gt 1 && $1 = -* ]]; do
  case $1 in
    -t) seconds=$2 && shift 2 && continue ;;
    -h) host=$2 ;;
    -p) port=$2 ;;
    -s) socket=$2 ;;
    -u)
      set -- -u "${2/#valkey/redis}" "${@:3}"
      [[ $2 =~ ://(.*@)?(\[([^]]*)\]|([^:/]*))(:([0-9]+))? ]]
      host=${BASH_REMATCH[3]:-${BASH_REMATCH[4]:-$host}} port=${BASH_REMATCH[6]:-$port}
      ;;
    # The other options with a value, which can begin with a dash.
    -[adDinrX] | --pass | --user | --sni | --cacert | --cacertdir | --cert | --key | --tls-ciphers | --tls-ciphersuites | --eval | \
      --pattern | --quoted-pattern | --rdb | --functions-rdb | --pipe-timeout | --memkeys-samples | --lru-test | --show-pushes) ;;
    *) options+=("$1") && shift && continue ;;
  esac
  options+=("$1" "$2")
  shift 2
done

if ! [[ $seconds =~ ^([0-9]+\.?[0-9]*|\.[0-9]+)$ ]]; then
  echo 'redis-cli: -t needs a number of seconds' >&2
  exit 1
fi

# The limit applies only to connecting, and not to a command that blocks, so a separate connection tests it.
if [[ -z $socket && $seconds = *[1-9]* ]]; then
  timeout "$seconds" bash -c ': <>"/dev/tcp/$0/$1"' "$host" "$port" 2>/dev/null
  if [ $? = 124 ]; then
    echo "Could not connect to Redis at $host:$port: Connection timed out" >&2
    exit 1
  fi
fi

exec /usr/bin/redis-cli "${options[@]}" "$@"
