name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"

permissions:
  contents: read

jobs:
  checks:
    runs-on: ubuntu-latest
    # .ci/run installs Debian's packages, and tests create namespaces.
    container:
      image: python:3.14-bookworm
      options: --init --privileged --shm-size 4g
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/run
        env:
          # The nightly run has every case of the slow tier.
          DUCKRAFT_SAMPLE: ${{ github.event_name == 'schedule' && 1 || 8 }}

  newest-python:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-python@v5
        with:
          python-version: "3.15"
      - run: pip install -e '.[dev]' && pytest --tier quick --tier standard
