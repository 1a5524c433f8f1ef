#!/bin/sh
# The jobs of a pipeline that deploys the files of this folder to proa. Requires git, curl and age.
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
cd "$(dirname "$0")"
export PATH="$PWD/.bin:$PATH" PROA_SPACE="${2:-}"

fail() {
  printf 'pipeline.sh: %s\n' "$1" >&2
  exit 1
}

# Decrypts into a variable, because a pipe into proa would hide a decryptor that fails after a part of its output.
apply() {
  [ -n "${SECRETS_KEY:-}" ] || fail "SECRETS_KEY is not set"
  secrets=$(printf '%s\n' "$SECRETS_KEY" | age --decrypt --identity - "$PROA_SPACE.secrets.age") ||
    fail "cannot decrypt $PROA_SPACE.secrets.age"
  unset SECRETS_KEY
  printf '%s\n' "$secrets" | proa kv apply defaults.yaml "$PROA_SPACE.yaml" - --from yaml --prefix app/ "$@"
}

# CI may start the jobs of two commits in any order. The key also records a commit that changes no value.
record_commit() {
  newest=$(proa get newest-commit --default HEAD)
  is_included() { git merge-base --is-ancestor --end-of-options "$newest" HEAD 2>/dev/null; }
  is_included || { [ "$(git rev-parse --is-shallow-repository)" = true ] && git fetch --quiet --unshallow && is_included; } ||
    fail "this checkout lacks the commit $newest, which was deployed before; after a force push, delete the key newest-commit"
  proa put newest-commit "$(git rev-parse HEAD)" --quiet
}

case ${1:-}:$# in
  install:1)
    mkdir -p .bin
    curl --fail --silent --show-error --location --output .bin/proa.gz \
      "${RELEASE_URL:?}/proa-${RELEASE_VERSION:?}-linux-x64.gz"
    # The checksum does not come from the download server, so that server cannot substitute another program.
    echo "${RELEASE_SHA256:?}  .bin/proa.gz" | sha256sum -c - || fail "the download does not match RELEASE_SHA256"
    gzip -df .bin/proa.gz
    chmod +x .bin/proa
    proa version
    ;;
  plan:2) apply --dry-run --quiet ;;
  drift:2) apply --dry-run --quiet --exit-code ;;
  deploy:2 | deploy:3)
    # The lock keeps another deployment from changing the keys during the check.
    [ "${PROA_LOCK_NAME:-}" = deploy ] || exec proa lock deploy -- sh "./${0##*/}" "$@"
    message=$(git log -1 --abbrev=12 --format='%h %<(72,trunc)%s' | sed 's/ *$//')
    record_commit
    apply ${3:+--if-rev "$3"} --message "$message" --check "sh check.sh $PROA_SPACE"
    ;;
  *) fail "usage: pipeline.sh install | plan ENVIRONMENT | deploy ENVIRONMENT [REVISION] | drift ENVIRONMENT" ;;
esac
