#!/bin/bash
# `grep` in the image. In the Alpine images, \d matches a digit, and start scripts pick the master's name out of a reply with it.
# To Debian's program, it is the letter d.
[[ $* = *'\d'* ]] || exec /usr/bin/grep "$@"

# A bracket expression, an escape or any other character.
token='^(\[\^?]?(\[:[a-z]+:]|[^]])*]|\\.|.)'
arguments=()
for rest; do
  # These kinds of patterns have the same meaning in both.
  [[ $rest =~ ^(-[[:alpha:]]*[FP][[:alpha:]]*|--fixed-strings|--perl-regexp)$ ]] && exec /usr/bin/grep "$@"
  translated=
  while [[ $rest =~ $token ]]; do
    rest=${rest:${#BASH_REMATCH}}
    if [ "$BASH_REMATCH" = '\d' ]; then translated+='[0-9]'; else translated+=$BASH_REMATCH; fi
  done
  arguments+=("$translated$rest")
done

exec /usr/bin/grep "${arguments[@]}"
