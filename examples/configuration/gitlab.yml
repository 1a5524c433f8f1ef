# Deploys the folder config/ with GitLab CI/CD. Save this file as .gitlab-ci.yml.
#
# Project variables: RELEASE_URL, RELEASE_VERSION and RELEASE_SHA256.
# The masked variables PROA_CONNECTION and SECRETS_KEY, once for each environment scope:
#   staging-plan, production-plan  the read-only users
#   staging, production            the users that deploy, and the variable HEALTH_URL. Protect these variables, or a
#                                  merge request can use them.
# Add a pipeline schedule for the drift check.
# The runners must be able to reach the cluster.

variables: # for a manual pipeline; the project must allow pipeline variables
  OVERWRITE_STAGING:
    value: ""
    description: To overwrite the hotfixes in staging, the revision of the plan that lists them
  OVERWRITE_PRODUCTION:
    value: ""
    description: To overwrite the hotfixes in production, the revision of the plan that lists them

.job:
  image: debian:13-slim
  timeout: 20 minutes
  before_script:
    - apt-get update && apt-get install -y --no-install-recommends age ca-certificates curl git
    - sh config/pipeline.sh install

.compare:
  extends: .job
  parallel:
    matrix:
      - ENVIRONMENT: [staging, production]
  environment:
    name: $ENVIRONMENT-plan
    action: verify

.deploy:
  extends: .job
  stage: deploy
  interruptible: false # a killed deployment is neither checked nor undone
  variables:
    GIT_DEPTH: "0" # the history shows whether a newer commit is deployed
  rules:
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH && $CI_PIPELINE_SOURCE == "push"
      changes: [config/**/*]
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH && $CI_PIPELINE_SOURCE == "web"
  script:
    - sh config/pipeline.sh deploy "$ENVIRONMENT" "$OVERWRITE"

# A fork has none of the variables, and therefore no plan. Do not run the pipeline of a fork in this project, because the
# fork's version of this file would get the unprotected variables.
plan:
  extends: .compare
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event" && $CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_MERGE_REQUEST_PROJECT_ID
      changes: [config/**/*]
  script:
    - sh config/pipeline.sh plan "$ENVIRONMENT"

drift:
  extends: .compare
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
  script:
    - sh config/pipeline.sh drift "$ENVIRONMENT"

staging:
  extends: .deploy
  environment: staging
  resource_group: configuration-staging
  variables:
    ENVIRONMENT: staging
    OVERWRITE: $OVERWRITE_STAGING

production:
  extends: .deploy
  needs: [staging]
  environment: production
  resource_group: configuration-production
  variables:
    ENVIRONMENT: production
    OVERWRITE: $OVERWRITE_PRODUCTION
