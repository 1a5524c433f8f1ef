# Deploys the folder config/ with GitHub Actions. Save this file as .github/workflows/configuration.yml.
#
# Repository variables: RELEASE_URL, RELEASE_VERSION and RELEASE_SHA256.
# Environments, each with the secrets PROA_CONNECTION and SECRETS_KEY:
#   staging-plan, production-plan  the read-only users
#   staging, production            the users that deploy, and the variable HEALTH_URL. Restrict both environments to the
#                                  branch main, or a pull request can use their secrets.
# The runners must be able to reach the cluster.
name: Configuration

on:
  pull_request: # never pull_request_target, which gives the secrets to forks
    paths: [config/**]
  push:
    branches: [main]
    paths: [config/**]
  schedule:
    - cron: "17 * * * *"
  workflow_dispatch:
    inputs:
      overwrite_staging:
        description: To overwrite the hotfixes in staging, the revision of the plan that lists them
      overwrite_production:
        description: To overwrite the hotfixes in production, the revision of the plan that lists them

permissions:
  contents: read

env:
  RELEASE_URL: ${{ vars.RELEASE_URL }}
  RELEASE_VERSION: ${{ vars.RELEASE_VERSION }}
  RELEASE_SHA256: ${{ vars.RELEASE_SHA256 }}

jobs:
  compare:
    # A pull request from a fork gets no secrets, and therefore no plan.
    if: github.event_name == 'schedule' || github.event.pull_request.head.repo.full_name == github.repository
    strategy:
      fail-fast: false
      matrix:
        environment: [staging, production]
    environment: ${{ matrix.environment }}-plan
    runs-on: ubuntu-latest
    timeout-minutes: 10
    env:
      ENVIRONMENT: ${{ matrix.environment }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: sudo apt-get update && sudo apt-get install -y age
      - run: sh config/pipeline.sh install
      - if: github.event_name == 'pull_request'
        run: sh config/pipeline.sh plan "$ENVIRONMENT"
        env:
          PROA_CONNECTION: ${{ secrets.PROA_CONNECTION }}
          SECRETS_KEY: ${{ secrets.SECRETS_KEY }}
      - if: github.event_name == 'schedule'
        run: sh config/pipeline.sh drift "$ENVIRONMENT"
        env:
          PROA_CONNECTION: ${{ secrets.PROA_CONNECTION }}
          SECRETS_KEY: ${{ secrets.SECRETS_KEY }}

  staging:
    if: github.ref == 'refs/heads/main' && (github.event_name == 'push' || github.event_name == 'workflow_dispatch')
    environment: staging
    concurrency:
      group: configuration-staging
      cancel-in-progress: false # a killed deployment is neither checked nor undone
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0 # the history shows whether a newer commit is deployed
      - run: sudo apt-get update && sudo apt-get install -y age
      - run: sh config/pipeline.sh install
      - run: sh config/pipeline.sh deploy "$ENVIRONMENT" "$OVERWRITE"
        env:
          ENVIRONMENT: staging
          OVERWRITE: ${{ inputs.overwrite_staging }}
          HEALTH_URL: ${{ vars.HEALTH_URL }}
          PROA_CONNECTION: ${{ secrets.PROA_CONNECTION }}
          SECRETS_KEY: ${{ secrets.SECRETS_KEY }}

  production:
    needs: staging
    environment: production
    concurrency:
      group: configuration-production
      cancel-in-progress: false
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0 # the history shows whether a newer commit is deployed
      - run: sudo apt-get update && sudo apt-get install -y age
      - run: sh config/pipeline.sh install
      - run: sh config/pipeline.sh deploy "$ENVIRONMENT" "$OVERWRITE"
        env:
          ENVIRONMENT: production
          OVERWRITE: ${{ inputs.overwrite_production }}
          HEALTH_URL: ${{ vars.HEALTH_URL }}
          PROA_CONNECTION: ${{ secrets.PROA_CONNECTION }}
          SECRETS_KEY: ${{ secrets.SECRETS_KEY }}
