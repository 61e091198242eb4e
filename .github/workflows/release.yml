# For a tag such as v0.8.0, makes the files of the release and the container's image, and attaches them to a draft.
# CONTRIBUTING.md says what a maintainer does before and afterwards.
name: release
on:
  push:
    tags: ["v[0-9]*"]
permissions:
  contents: read

jobs:
  files:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container: python:3.15-bookworm # The programs need the glibc of the system that builds them.
    steps:
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory '*'
      - name: Compare the tag with the version
        run: grep -F "AC_INIT([txcoord], [${GITHUB_REF_NAME#v}]" configure.ac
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
      - run: contrib/packages build bundle debian
      - run: contrib/release build-release
      - uses: actions/upload-artifact@v4
        with: {name: release, path: build-release}

  draft:
    needs: files
    runs-on: ubuntu-latest
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with: {name: release, path: build-release/packages}
      # The directory takes the place of the stage "build", so the image has the release's own packages.
      - name: Build the image
        run: |
          version=${GITHUB_REF_NAME#v}
          docker build --file contrib/container/Containerfile --build-context build=build-release \
            --tag "txcoord:$version" .
          docker run --rm "txcoord:$version" txctl --version
          cd build-release/packages
          docker save --output "txcoord-image-$version.tar" "txcoord:$version"
          gzip "txcoord-image-$version.tar"
          sha256sum "txcoord-image-$version.tar.gz" >>SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." build-release/packages/*
        env:
          GH_TOKEN: ${{ github.token }}
