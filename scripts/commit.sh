#!/bin/bash
# Prints the linker's flag that puts this work tree's commit into the version; nothing outside a clone.
cd "$(dirname "$0")/.." && [ -e .git ] || exit 0
commit=$(git describe --always --abbrev=40 --exclude '*' --dirty=.modified) && echo "-X main.commit=$commit"
exit 0
