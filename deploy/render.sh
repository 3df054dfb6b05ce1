#!/usr/bin/env bash
# Prints kubernetes.yaml: the Helm chart with its default values. `make kubernetes` runs it.
set -euo pipefail
echo '# Three nodes with TLS and a password. docs/operate/kubernetes.md says how to make the Secret.'
echo '# Rendered from deploy/helm by "make kubernetes".'
helm template kvorum "$(dirname "$0")/helm" | grep -v -e '^# Source: ' -e '^ *$' -e '/managed-by: ' -e 'helm.sh/chart: '
