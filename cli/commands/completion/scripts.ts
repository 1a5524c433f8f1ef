/** The scripts that the shells load. They get candidates from `proa completion`, and never evaluate them. */

const bash = `# Completes proa in bash. Load it in ~/.bashrc: eval "$(proa completion bash)"
_proa() {
  local line kind part words=()
  line=\${COMP_LINE:0:COMP_POINT}
  {
    read -r kind part
    while IFS= read -r line; do words+=("$line"); done
  } < <("$1" completion bash -- "$line" "$2" 2>/dev/null)
  [ "$part" = part ] && compopt -o nospace
  case $kind in
    files) compopt -o filenames; mapfile -t COMPREPLY < <(compgen -f -- "$2") ;;
    directories) compopt -o filenames; mapfile -t COMPREPLY < <(compgen -d -- "$2") ;;
    programs) mapfile -t COMPREPLY < <(compgen -c -- "$2") ;;
    *) COMPREPLY=("\${words[@]}") ;;
  esac
}
complete -F _proa proa
`;

const zsh = `#compdef proa
# Completes proa in zsh. Load it in ~/.zshrc, after compinit: source <(proa completion zsh)
_proa() {
  local -a answer head texts shown more
  local text about
  answer=("\${(@0)$("\${(Q)words[1]}" completion zsh -- "\${(@Q)words[1,CURRENT-1]}" "\${(Q)PREFIX}" 2>/dev/null)}")
  head=(\${=answer[1]})
  case $head[1] in
    files) _files; return ;;
    directories) _files -/; return ;;
    programs) _command_names -e; return ;;
  esac
  for text about in "\${(@)answer[2,-2]}"; do
    texts+=("$text")
    shown+=("\${(V)text}\${about:+  -- $about}")
  done
  [[ $head[2] = part ]] && more=(-S '')
  (( $#texts )) && compadd $more -l -d shown -a texts
}
if [ "$funcstack[1]" = _proa ]; then _proa "$@"; else compdef _proa proa; fi
`;

const fish = `# Completes proa in fish. Load it once: proa completion fish > ~/.config/fish/completions/proa.fish
function __proa_complete
    set -l typed (commandline -opc)
    set -l begun (commandline -ct)
    set -l text (string unescape -- $begun; or string unescape -- "$begun'"; or string unescape -- "$begun\\"")
    set -l answer ($typed[1] completion fish -- $typed "$text" 2>/dev/null | string split0)
    switch "$answer[1]"
        case 'files *'
            __fish_complete_path "$text" | string join0
        case 'directories *'
            __fish_complete_directories "$text" | string join0
        case 'programs *'
            __fish_complete_command | string join0
        case '*'
            printf '%s\\0' $answer[2..]
    end
end
complete -c proa -f -a '(__proa_complete | string split0)'
`;

export const scripts = { bash, zsh, fish } as const;
