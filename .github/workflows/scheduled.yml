name: Scheduled

on:
  schedule:
    - cron: "17 2 * * 1,4"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  part:
    name: ${{ matrix.part }}
    strategy:
      fail-fast: false
      matrix:
        part: [library, databases, vitess, kafka, brokers, verify, install, program, race, thirdparty, newest, last-release, planted, seeds, fuzz, soak, silence, systems]
        include:
          - {part: silence, rights: --privileged} # it makes network namespaces
    runs-on: ubuntu-latest
    timeout-minutes: 150
    container:
      image: golang:1.27-bookworm
      options: --init --shm-size 1g ${{ matrix.rights }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/prepare
        with:
          cache: long-${{ matrix.part }}
      - name: Install the languages of the example workers
        if: contains(fromJSON('["verify", "program"]'), matrix.part)
        run: apt-get update -q && apt-get install -q -y --no-install-recommends default-jdk-headless maven nodejs npm python3-venv
      - run: make test-long PART=${{ matrix.part }}
      - name: Keep the logs, and the input that a fuzz test failed with
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.part }}
          path: |
            bin/long
            bin/*-logs
            **/testdata/fuzz

  # Its result changes with the list of known vulnerabilities, so it is not a part.
  vulncheck:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    container:
      image: golang:1.27-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare
        with:
          cache: vulncheck
      - run: make vulncheck
