site_name: Fencepost
site_dir: out/site
use_directory_urls: false # the site works from a folder too
theme:
  name: material
  font: false
  features: [navigation.sections, navigation.footer, content.code.copy]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}
markdown_extensions:
  - toc: {permalink: true}
  - pymdownx.superfences
validation: {omitted_files: warn, unrecognized_links: warn, anchors: warn}
not_in_nav: |
  dev/decisions/0*
nav:
  - Home: index.md
  - One process:
      - 1. Start in five minutes: start.md
      - 2. Install: install.md
  - From PgBouncer:
      - 1. Coming from another pooler: migrate.md
      - 2. PgBouncer compatibility: compatibility.md
  - A fleet:
      - 1. A fleet of three with TLS: first-fleet.md
      - 2. Going to production: production.md
      - 3. How it works, and what to do on call: how-it-works.md
  - Four questions:
      - What can go wrong?: limits.md
      - I was paged, or something is wrong: runbook.md
      - What must my application do?: applications.md
      - Is it safe to install?: security.md
  - Guides:
      - Compared with other poolers: comparison.md
      - Pool modes: pool-modes.md
      - Failover: failover.md
      - When two servers accept writes: two-primaries.md
      - Managed services and proxies: managed.md
      - Fleet: fleet.md
      - Logins: logins.md
      - TLS: tls.md
      - Revoked privileges: privileges.md
      - Drivers: drivers.md
      - Session state from triggers and functions: session-state.md
      - Reads on standbys: reads.md
      - Saving parses and round trips: fewer-trips.md
      - Containers and Kubernetes: containers.md
      - Testing failovers under load: soak-your-fleet.md
      - Monitoring: monitoring.md
      - Diagnosing a full pool: holders.md
      - Logs: logs.md
      - Sizing: sizing.md
      - Upgrading Fencepost: upgrading.md
      - Upgrading PostgreSQL: upgrade-postgresql.md
  - Reference:
      - Settings: settings.md
      - Every setting: all-settings.md
      - Command line: command-line.md
      - Console: console.md
      - Metrics: metrics.md
      - Errors: errors.md
      - Glossary: glossary.md
  - In depth:
      - Lost connections: replay.md
      - Resolving commits: resolve-commits.md
      - Cluster managers: managers.md
      - Cancelling queries: cancel.md
      - Benchmarks: benchmarks.md
  - For contributors:
      - Map of the code: dev/code-map.md
      - Walks through the code: dev/walks.md
      - Tests: dev/testing.md
      - Driver tests: dev/driver-tests.md
      - Soak runs: dev/soak.md
      - The soak run on Kubernetes: dev/soak-kubernetes.md
      - Running the benchmark: dev/benchmark.md
      - Counting the cost of a transaction: dev/counting.md
      - At each Go release: dev/go-releases.md
      - Failover internals: dev/failover-internals.md
      - Internals of reads on standbys: dev/reads-internals.md
      - Catalog reads: dev/catalog-reads.md
      - Cancel keys and leases: dev/cancel-protocol.md
      - Long statements and protocol differences: dev/long-statements.md
      - Decisions: dev/decisions/index.md
