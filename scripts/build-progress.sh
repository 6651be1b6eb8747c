#!/bin/bash
# Reads the output of go build -v, and prints a dot for each package. Errors pass unchanged.
set -euo pipefail

echo 'Building Fencepost, a dot for each package. The first time takes longest.'
dots=0
while IFS= read -r line; do
	if [[ $line == *' '* && $line != 'go: downloading '* ]]; then
		echo "$line"
		continue
	fi
	printf .
	((++dots % 72)) || echo
done
((dots % 72 == 0)) || echo
