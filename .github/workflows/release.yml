# Makes the files of a release for a tag, and attaches them to a draft. See Docs/Internals/Releasing.md.
# This workflow passes actionlint, but has not yet run on GitHub.
name: Release

on:
  push:
    tags: ['v[0-9]*']

permissions: {}

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    permissions:
      contents: read
    container:
      # The programs link the libraries of Debian 12.
      image: swift:6.3-bookworm
      # buildah creates mount namespaces.
      options: --privileged
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Make the files
        env:
          DEBFULLNAME: ${{ vars.DEBFULLNAME }}
          DEBEMAIL: ${{ vars.DEBEMAIL }}
        run: |
          # The checkout belongs to the runner's user, and this container runs as root.
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          Deploy/release/build "$GITHUB_REF_NAME" dist
      - uses: actions/upload-artifact@v6
        with:
          name: release
          path: dist
          if-no-files-found: error
          compression-level: 0

  # A separate job, so that no code of the build runs with permission to write.
  draft:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: release
      - name: Create a draft of the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum --check --strict SHA256SUMS
          changelog=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "FileStore ${GITHUB_REF_NAME#v}" \
            --notes "The [changelog]($changelog) lists the changes, and what an upgrade requires." ./*
