/**
 * The completion script for each shell. A script calls `kvraft completion <shell> --line <line>`, which
 * prints one candidate per line: the word, a tab and a description. If there are no candidates, the shell
 * completes file names.
 */
export const completionScripts = {
  // Bash splits words at colons and equals signs, and replaces only the text after the last one.
  bash: `_kvraft() {
  local word line="\${COMP_LINE:0:COMP_POINT}"
  local typed="\${line##* }"
  local before="\${typed%"\${typed##*[:=]}"}"
  COMPREPLY=()
  while IFS=$'\\t' read -r word _; do
    COMPREPLY+=("$(printf %q "\${word#"$before"}")")
  done < <("\${COMP_WORDS[0]}" completion bash --line "$line" 2>/dev/null)
  if [[ \${#COMPREPLY[@]} == 1 && \${COMPREPLY[0]} == */ ]]; then compopt -o nospace 2>/dev/null; fi
}
complete -o default -F _kvraft kvraft
`,
  zsh: `#compdef kvraft
_kvraft() {
  local word description
  local -a found folders
  while IFS=$'\\t' read -r word description; do
    if [[ $word == */ ]]; then folders+=("\${word//:/\\\\:}")
    else found+=("\${word//:/\\\\:}\${description:+:$description}")
    fi
  done < <("\${words[1]}" completion zsh --line "\${(j: :)words[1,CURRENT]}" 2>/dev/null)
  if (( ! $#found && ! $#folders )); then _files; return; fi
  _describe kvraft found -- folders -S ''
}
compdef _kvraft kvraft
`,
  fish: `function __kvraft
  set -l found (kvraft completion fish --line (commandline -cp | string collect) 2>/dev/null)
  if set -q found[1]
    printf '%s\\n' $found
  else
    __fish_complete_path (commandline -ct)
  end
end
complete -c kvraft -f -a '(__kvraft)'
`,
} as const;
