# The manual as a site. `make docs` writes the pages to build/pages (tests/tidy/site.py), and then runs Zensical.
site_name: raftframe
docs_dir: build/pages
site_dir: build/site
use_directory_urls: false
theme:
  font: false  # the pages load no font from elsewhere
  features: [navigation.sections, content.code.copy, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: blue grey}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: blue grey}
markdown_extensions:
  - toc: {permalink: true}
  - pymdownx.highlight
  - pymdownx.superfences
validation:
  links: {anchors: warn, unrecognized_links: warn, absolute_links: warn}
not_in_nav: "*"
nav:
  - raftframe: README.md
  - Start:
      - Tutorial: docs/tutorial.md
      - The interface: docs/reference/switches.md
      - Write scenarios: docs/guides/writing_scenarios.md
      - Check invariants in CI: docs/guides/ci.md
      - Read and replay a counterexample: docs/guides/counterexamples.md
      - Your Raft: docs/guides/your_raft.md
      - Classes and asyncio: docs/guides/your_code.md
      - Testing a service: docs/guides/services.md
      - Maelstrom nodes: docs/guides/maelstrom.md
      - What a pass does not show: docs/reference/limits.md
      - Bugs in public Rafts: docs/project/bugs.md
  - Guides:
      - Debugging: docs/guides/debugging.md
      - Editors: docs/guides/editors.md
      - Threads: docs/guides/threads.md
      - PostgreSQL and Redis: docs/guides/databases.md
      - Go: docs/guides/go.md
      - Rust: docs/guides/rust.md
      - Java: docs/guides/java.md
      - MIT's lab: docs/guides/lab.md
      - Your application: docs/guides/application.md
      - Real servers: docs/guides/servers.md
  - Reference:
      - Scenarios: docs/reference/scenarios.md
      - Simulation and search: docs/reference/search.md
      - Model checking: docs/reference/checking.md
      - The Raft adapter: docs/reference/adapter.md
      - Faults and demands: docs/reference/faults.md
      - Python nodes: docs/reference/python.md
      - The simulated world: docs/reference/world.md
      - Services and workloads: docs/reference/workloads.md
      - Maelstrom tests: docs/reference/maelstrom_tests.md
      - The SDKs: docs/reference/sdks.md
      - The built-in Raft: docs/reference/raft.md
      - Recordings: docs/reference/recordings.md
      - Commands and flags: docs/reference/cli.md
      - Python API: docs/reference/api.md
      - JSON: docs/reference/json.md
      - Pipe protocol: docs/reference/pipes.md
      - Glossary: docs/reference/glossary.md
      - Performance: docs/project/performance.md
      - Upgrading: docs/project/upgrading.md
      - Changelog: CHANGELOG.md
  - Internals:
      - Architecture: ARCHITECTURE.md
      - Soundness: docs/internals/proofs.md
      - Testing raftframe: docs/internals/testing.md
