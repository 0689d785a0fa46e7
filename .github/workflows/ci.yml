name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  stage:
    name: ${{ matrix.stage }}
    strategy:
      fail-fast: false
      matrix:
        stage: [sim, lint, test, race, databases, brokers, program, thirdparty]
    runs-on: ubuntu-latest
    timeout-minutes: 60
    # As root on Debian, the tests install their own servers. --init collects the processes that they kill.
    container:
      image: golang:1.27-bookworm
      options: --init --shm-size 1g
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the checks compare with the release's commit
          persist-credentials: false
      - uses: ./.github/actions/prepare
        with:
          cache: ${{ matrix.stage }}
      - run: .ci/run ${{ matrix.stage }}

  # A pull request needs no pin: its commits may be rewritten when it is merged.
  pinned:
    if: github.event_name == 'push'
    runs-on: ubuntu-latest
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: sh test/cmd/pin/pin.sh check
