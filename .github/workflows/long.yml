# Runs the long tier every night. A failure opens an issue, so that it has an owner.
name: long
on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
permissions:
  contents: read
  issues: write
jobs:
  long:
    runs-on: ubuntu-latest
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # test/release builds older releases from the history
      - uses: actions/setup-go@v5
        with:
          go-version: stable
      - uses: mamba-org/setup-micromamba@v2 # for test/recipes/install
      - run: sudo sysctl kernel.yama.ptrace_scope=0 # strace attaches to nodes for disk faults
      - run: make test-long
      - if: failure()
        run: gh issue create --title "The long tests failed at ${GITHUB_SHA::8}" --body "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/actions/runs/$GITHUB_RUN_ID"
        env:
          GH_TOKEN: ${{ github.token }}
