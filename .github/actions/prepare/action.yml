name: Prepare
description: Adds micromamba and Go's caches to a Debian container with a clone.
inputs:
  cache:
    description: The name of the cache. Jobs that compile the same code share one.
    required: true
runs:
  using: composite
  steps:
    - name: Trust the clone, which belongs to the runner's user
      shell: bash
      run: git config --system --add safe.directory '*'
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - name: Fail without micromamba, because some tests would be skipped
      shell: bash
      run: micromamba --version
    - uses: actions/cache@v4
      with:
        path: |
          /go/pkg/mod
          ~/.cache/go-build
          ~/.cache/golangci-lint
          ~/.m2/repository
        key: ${{ inputs.cache }}-${{ hashFiles('**/go.sum', 'Makefile') }}
        restore-keys: ${{ inputs.cache }}-
