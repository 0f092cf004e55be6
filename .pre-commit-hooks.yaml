- id: raftframe-fmt
  name: format scenario files
  entry: raftframe fmt --skip-others
  language: python
  files: \.scenario$
- id: raftframe-lint
  name: find mistakes in scenario files
  entry: raftframe lint --skip-others
  language: python
  files: \.scenario$
