#!/bin/sh
# The shop's nightly report. Run it under proa lock --once-per, which sets PROA_LOCK_PERIOD.
set -eu
count=$(proa ls shop/shipped/ --count)
proa put "shop/reports/$PROA_LOCK_PERIOD" "$count" --quiet
echo "$count orders shipped so far"
