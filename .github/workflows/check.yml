# Each job runs a script that also works on a developer's machine.  .ci/run has the first two commands of contrib/check,
# and the other two run each night.
name: check
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    strategy:
      fail-fast: false
      matrix:
        script: >-
          ${{ fromJSON((github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') &&
          '["contrib/check all", "contrib/check hunt 60", "contrib/coverage"]' || '[".ci/run"]') }}
    runs-on: ubuntu-latest
    timeout-minutes: 300
    container:
      image: python:3.15-bookworm
      # The tests create network namespaces and control groups, and mount file systems on loop devices.
      options: --privileged --init --volume /dev:/dev
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates curl bzip2 zstd
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The linters and the test of the upgrade need the commit of the previous release.
      - run: git config --global --add safe.directory "$PWD"
      - uses: actions/setup-go@v5
        with: {go-version: "1.27", cache: false}
      - uses: actions/setup-java@v4
        with: {distribution: temurin, java-version: "25"}
      - uses: actions/setup-node@v4
        with: {node-version: "26"}
      - run: |
          curl -fsS https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/3.10.3/apache-maven-3.10.3-bin.tar.gz |
            tar -xzC /opt
          echo /opt/apache-maven-3.10.3/bin >>"$GITHUB_PATH"
      # The slow tests take other versions of the databases from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: ${{ matrix.script }}
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: results-${{ strategy.job-index }}
          path: |
            build-check/log
            build-check/coverage/html
