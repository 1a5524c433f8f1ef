#!/bin/sh
# The jobs of a pipeline that deploys the files of this folder to proa. Requires git, jq, curl and age.
#
#   pipeline.sh install                        downloads proa, with RELEASE_URL, RELEASE_VERSION and RELEASE_SHA256
#   pipeline.sh plan ENVIRONMENT               lists the changes; exits with 6 if the deployment would be refused
#   pipeline.sh deploy ENVIRONMENT [REVISION]  applies the files, runs check.sh, and undoes the apply if the check fails or
#                                              is cancelled; with the revision of a plan, overwrites its hotfixes
#   pipeline.sh drift ENVIRONMENT              exits with 7 if the stored keys differ from the files
#
# An environment is a space, with the files ENVIRONMENT.yaml and ENVIRONMENT.secrets.age. Its jobs need the variables
# PROA_CONNECTION and SECRETS_KEY, the age identity. No job prints a value.
set -eu

main() {
  cd "$(dirname "$0")"
  PATH=$PWD/.bin:$PATH
  case ${1:-}:$# in
    install:1) install_proa ;;
    plan:2) load "$2" && apply --dry-run --quiet ;;
    drift:2) load "$2" && apply --dry-run --quiet --exit-code ;;
    deploy:2 | deploy:3)
      # The lock keeps another deployment from changing the keys during the check.
      [ "${PROA_LOCK_NAME:-}" = deploy ] || exec proa lock deploy --space "$2" -- sh "./${0##*/}" "$@"
      load "$2"
      deploy "${3:-}"
      ;;
    *) fail "usage: pipeline.sh install | plan ENVIRONMENT | deploy ENVIRONMENT [REVISION] | drift ENVIRONMENT" ;;
  esac
}

# The checksum does not come from the download server, so that server cannot substitute another program.
install_proa() {
  mkdir -p .bin
  curl --fail --silent --show-error --location --output .bin/proa.gz \
    "${RELEASE_URL:?}/proa-${RELEASE_VERSION:?}-linux-x64.gz"
  echo "${RELEASE_SHA256:?}  .bin/proa.gz" | sha256sum -c - || fail "the download does not match RELEASE_SHA256"
  gzip -df .bin/proa.gz
  chmod +x .bin/proa
  proa version
}

# Decrypts into a variable, because a pipe into proa would hide a decryptor that fails after a part of its output.
load() {
  environment=$1
  export PROA_SPACE="$environment"
  [ -n "${SECRETS_KEY:-}" ] || fail "SECRETS_KEY is not set"
  secrets=$(printf '%s\n' "$SECRETS_KEY" | age --decrypt --identity - "$environment.secrets.age") ||
    fail "cannot decrypt $environment.secrets.age"
  unset SECRETS_KEY
}

apply() {
  printf '%s\n' "$secrets" | proa kv apply defaults.yaml "$environment.yaml" - --from yaml --prefix app/ "$@"
}

deploy() {
  set -- ${1:+--if-rev "$1"}
  commit=$(git log -1 --abbrev=12 --format='%h %s')
  # A message has at most 512 bytes, and a character at most 4.
  message=$(printf '%s\n' "$commit" | jq --raw-input --raw-output '.[:120]')

  apply "$@" --dry-run --quiet # for the log, because the apply prints JSON
  trap 'fail "the job was cancelled during the apply, which may be in effect: see proa kv history"' HUP INT TERM
  # An undo would not revert the adoption of the hotfixes that the files keep.
  result=$(apply "$@" --no-adopt --message "$message" --json) || {
    status=$?
    printf '%s\n' "$result" >&2
    exit "$status"
  }
  trap 'undo "the job was cancelled"' HUP INT TERM
  # After SIGKILL, an operator needs the undo command from the log.
  printf '%s\n' "$result" | jq --raw-output '"deployed rev=\(.revision)", "undo: \(.undo // empty) --as-deployment"'

  sh check.sh "$environment" || undo "the check failed"
  trap - HUP INT TERM
  # Adopts those hotfixes. A newer hotfix prevents that, and is only reported.
  apply --message "Adopt the hotfixes that the files keep" --quiet || true
}

# The argument is the reason.
undo() {
  trap '' HUP INT TERM
  revert=$(printf '%s\n' "$result" | jq --raw-output '.undo // empty')
  [ -n "$revert" ] || fail "$1, and nothing was undone: this run has no changes to undo"
  # proa has quoted the words of its command. The message stays in a variable, so the shell never parses its text.
  eval "$revert --as-deployment --message \"Undo \$message\"" || {
    status=$?
    # An undo is all or nothing. Its outcome is unknown after status 4, and after a signal.
    [ "$status" -eq 4 ] || [ "$status" -gt 128 ] || fail "$1, and nothing was undone: the deployment is still in effect"
    fail "$1, and the undo was not confirmed: repeat the undo command above"
  }
  fail "$1, so the deployment was undone"
}

fail() {
  printf 'pipeline.sh: %s\n' "$1" >&2
  exit 1
}

main "$@"
