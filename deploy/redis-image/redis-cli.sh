#!/bin/sh
# `redis-cli` and `valkey-cli` in the image. Debian's program lacks Valkey's name for the variable with the password.
[ -z "${VALKEYCLI_AUTH-}" ] || export REDISCLI_AUTH="$VALKEYCLI_AUTH"
exec /usr/bin/redis-cli "$@"
