- id: raftframe-fmt
  name: format scenario files
  entry: raftframe fmt
  language: python
  files: \.scenario$
- id: raftframe-lint
  name: find mistakes in scenario files
  entry: raftframe lint
  language: python
  files: \.scenario$
