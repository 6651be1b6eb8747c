apiVersion: v2
name: fencepost
description: A fleet of PostgreSQL poolers that follows the primary through failovers
# make release sets both.
version: 0.8.0-dev
appVersion: 0.8.0-dev
