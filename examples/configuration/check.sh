#!/bin/sh
# Checks the application after a deployment. If this script fails, proa undoes the deployment.
# Replace it with your own test, which should first wait until the application has loaded the new configuration.
# The argument is the environment.
set -eu
curl --fail --silent --show-error --max-time 30 --output /dev/null "${HEALTH_URL:?set it to the health check of $1}"
