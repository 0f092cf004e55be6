"""The linter for GitHub workflows."""

ACTIONLINT = "github.com/rhysd/actionlint/cmd/actionlint@v1.7.12"
