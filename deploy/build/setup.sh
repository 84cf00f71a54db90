# Prepares a shell for running Cargo directly. Source it from the root of the checkout:
#
#   . deploy/build/setup.sh          for optimized builds
#   . deploy/build/setup.sh --dev    for the development build that ./demo and ./check share

. deploy/build/common.sh
if [ "${1:-}" = --dev ]; then prepare_build dev; else prepare_build release; fi
