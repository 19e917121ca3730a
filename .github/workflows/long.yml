name: Long checks

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    runs-on: ubuntu-latest
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        # The area `kubernetes` needs version 1 of control groups, which the runners lack.
        area: [compiler, protocols, conformance, simulation, cluster, releases, embedded, gateway, deploy, air-traffic, faults]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The area `releases` builds the last release.
      - name: Install stable Rust
        run: |
          rustup toolchain install stable --profile minimal --component clippy,rustfmt
          rustup default stable
      - name: Prepare the Debian machines
        if: matrix.area == 'deploy'
        run: |
          sudo apt-get update -q
          sudo apt-get install -q -y debian-archive-keyring debootstrap
          sed -n 's/^DEF_MIRROR="\(.*debian\)"/MIRROR=\1/p' /usr/sbin/debootstrap >> "$GITHUB_ENV"
      - name: Choose the seeds and the planted faults
        run: |
          echo "CMSL_FIRST_SEED=$((GITHUB_RUN_NUMBER * 1000))" | tee -a "$GITHUB_ENV"
          echo "CMSL_FAULT_SHARE=$((GITHUB_RUN_NUMBER % 7))/7" | tee -a "$GITHUB_ENV"
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/long ${{ matrix.area }}
