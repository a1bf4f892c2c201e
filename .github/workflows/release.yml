# Turns a tag vX.Y.Z into two images and a draft release. See CONTRIBUTING.md#make-a-release.
name: release
on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+']
# Each job names the rights that it needs.
permissions: {}
defaults:
  run:
    shell: bash # in a container, the default is sh
jobs:
  dist:
    runs-on: ubuntu-24.04
    container: buildpack-deps:bookworm # as in ci.yml
    timeout-minutes: 30
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      # The checkout belongs to the runner's user.
      - run: git config --system safe.directory '*'
      - name: Check that the tag, the version and the changelog agree
        run: |
          mkdir dist
          packaging/release-notes "$GITHUB_REF_NAME" "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" >dist/notes.md
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache: false # a release must not depend on what other runs have left
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          package-manager-cache: false
      - run: make dist
      - uses: actions/upload-artifact@v6
        with:
          name: dist
          path: dist
  ci:
    needs: dist
    permissions:
      contents: read
    uses: ./.github/workflows/ci.yml
  images:
    needs: ci
    runs-on: ubuntu-24.04
    container:
      image: buildpack-deps:bookworm # for the buildah that test/platforms uses
      options: --privileged
    env:
      # These work inside a container.
      BUILDAH_ISOLATION: chroot
      STORAGE_DRIVER: vfs
    timeout-minutes: 30
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: git config --system safe.directory '*'
      - run: apt-get update && apt-get install -y --no-install-recommends buildah
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache: false
      - run: buildah login --username "$GITHUB_ACTOR" --password-stdin ghcr.io <<<"$TOKEN"
        env:
          TOKEN: ${{ github.token }}
      - run: packaging/push-images "ghcr.io/$GITHUB_REPOSITORY_OWNER" "$GITHUB_REF_NAME"
  # This job may write to the repository, so it runs none of its code.
  draft:
    needs: images
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      attestations: write
      contents: write
      id-token: write # signs the provenance
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: dist
      - uses: actions/attest-build-provenance@v3
        id: provenance
        # In a private repository, this fails with most of GitHub's plans.
        if: ${{ !github.event.repository.private }}
        with:
          subject-checksums: out/SHA256SUMS
      - name: Create the draft
        run: |
          if [ -n "$PROVENANCE" ]; then
            cp "$PROVENANCE" out/provenance.sigstore.json
          fi
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "$GITHUB_REF_NAME" --notes-file notes.md out/*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
          PROVENANCE: ${{ steps.provenance.outputs.bundle-path }}
