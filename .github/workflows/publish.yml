# Publishes the server, its image, the npm packages, the crate, the page and the manual when a tag `v…` is pushed: docs/internals/releasing.md.
name: publish
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
env:
  # The essay links to it, also in the page that a server carries.
  KVORUM_REPOSITORY: ${{ github.server_url }}/${{ github.repository }}
jobs:
  ci:
    uses: ./.github/workflows/ci.yml
  server:
    needs: ci
    strategy:
      matrix:
        include:
          - { arch: amd64, runner: ubuntu-24.04 }
          - { arch: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    permissions:
      contents: read
      packages: write
    env:
      ARCH: ${{ matrix.arch }}
    steps:
      - uses: actions/checkout@v7
      - run: rustup default 1.100
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: make dist
      - name: Check that the tag names this version
        run: test "$(target/packages/kvorum --version)" = "kvorum ${GITHUB_REF_NAME#v}"
      - name: Build the image, run it, and push it
        env:
          TOKEN: ${{ github.token }}
        run: |
          image="ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}-$ARCH"
          docker build --tag "$image" --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" target/packages/image
          docker run --rm "$image" --version
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker push "$image"
      - run: mv target/packages/kvorum "target/packages/kvorum-linux-$(uname -m)"
      - uses: actions/upload-artifact@v7
        with:
          name: server-${{ matrix.arch }}
          path: target/packages/kvorum*
          if-no-files-found: error
  release:
    needs: server
    runs-on: ubuntu-latest
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          pattern: server-*
          merge-multiple: true
          path: files
      - name: Give both images one name, and pack the chart with it
        run: |
          image="ghcr.io/${GITHUB_REPOSITORY,,}" version="${GITHUB_REF_NAME#v}"
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          docker buildx imagetools create --tag "$image:$version" "$image:$version-amd64" "$image:$version-arm64"
          sed -i "s|registry.example/kvorum|$image|" deploy/helm/values.yaml
          helm package deploy/helm --version "$version" --app-version "$version" --destination files
      - name: Create the release, with checksums
        working-directory: files
        run: |
          rm kvorum-server-*.tgz
          sha256sum -- * >../SHA256SUMS
          prerelease=false
          if [[ ${GITHUB_REF_NAME%%+*} == *-* ]]; then prerelease=true; fi
          # An earlier attempt may have created it.
          if ! gh release view "$GITHUB_REF_NAME" >/dev/null; then
            gh release create "$GITHUB_REF_NAME" --draft --verify-tag --prerelease="$prerelease" --notes-file ../CHANGELOG.md
          fi
          gh release upload "$GITHUB_REF_NAME" --clobber -- * ../SHA256SUMS
          gh release edit "$GITHUB_REF_NAME" --draft=false
  packages:
    needs: server
    runs-on: ubuntu-latest
    permissions:
      contents: read
      # For npm's trusted publishing, which needs no token.
      id-token: write
    steps:
      - uses: actions/checkout@v7
      - run: rustup default 1.100
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          registry-url: https://registry.npmjs.org
      - run: make publish
        env:
          NODE_AUTH_TOKEN: ${{ secrets.NPM_TOKEN }}
          CARGO_REGISTRY_TOKEN: ${{ secrets.CARGO_REGISTRY_TOKEN }}
      - uses: actions/download-artifact@v8
        with:
          pattern: server-*
          path: target/servers
      - name: Publish both binaries, and then the package that depends on them
        env:
          NODE_AUTH_TOKEN: ${{ secrets.NPM_TOKEN }}
        run: deploy/publish.sh target/servers/*/kvorum-server-linux-*.tgz "target/servers/server-amd64/kvorum-server-${GITHUB_REF_NAME#v}.tgz"
  page:
    needs: server
    runs-on: ubuntu-latest
    permissions:
      contents: read
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - uses: actions/checkout@v7
      - run: rustup default 1.100
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - id: site
        uses: actions/configure-pages@v6
      - run: make web
        env:
          KVORUM_SITE: ${{ steps.site.outputs.base_url }}
          KVORUM_MANUAL: ./manual/
      - run: cargo install --locked mdbook --version 0.5.2
      - run: SOURCE_URL="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME" deploy/book.sh web/dist/manual
      - uses: actions/upload-pages-artifact@v5
        with:
          # Two artifacts of one name cannot be deployed, and that of an earlier attempt stays.
          name: pages-${{ github.run_attempt }}
          path: web/dist
      - id: deployment
        uses: actions/deploy-pages@v5
        with:
          artifact_name: pages-${{ github.run_attempt }}
