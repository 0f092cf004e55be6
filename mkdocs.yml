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
      - Write scenarios: docs/writing_scenarios.md
      - Check invariants in CI: docs/ci.md
      - Read and replay a counterexample: docs/counterexamples.md
      - Your Raft: docs/your_raft.md
      - Classes and asyncio: docs/your_code.md
      - Testing a service: docs/services.md
      - Maelstrom nodes: docs/maelstrom.md
      - What a pass does not show: docs/limits.md
      - Bugs in public Rafts: docs/bugs.md
  - Guides:
      - Debugging: docs/debugging.md
      - Editors: docs/editors.md
      - Threads: docs/threads.md
      - Go: docs/go.md
      - Rust: docs/rust.md
      - Java: docs/java.md
      - MIT's lab: docs/lab.md
      - Your application: docs/application.md
      - Real servers: docs/servers.md
  - Reference:
      - Scenarios: docs/scenarios.md
      - Simulation and search: docs/search.md
      - Model checking: docs/checking.md
      - The Raft adapter: docs/adapter.md
      - Switches: docs/switches.md
      - Python nodes and services: docs/python.md
      - The simulated world: docs/world.md
      - The built-in Raft: docs/raft.md
      - Recordings: docs/recordings.md
      - Python API: docs/api.md
      - JSON: docs/json.md
      - Pipe protocol: docs/pipes.md
      - Glossary: docs/glossary.md
      - Performance: docs/performance.md
      - Upgrading: docs/upgrading.md
      - Changelog: CHANGELOG.md
  - Internals:
      - Architecture: ARCHITECTURE.md
      - Soundness: docs/proofs.md
      - Testing raftframe: docs/testing.md
