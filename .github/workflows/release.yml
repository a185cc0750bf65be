# Builds the artifacts of a tag, and publishes those that have credentials. See docs/internals/releasing.md.
name: release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

concurrency: release-${{ github.ref }}

env:
  REGISTRY: ${{ vars.REGISTRY }}

jobs:
  gate:
    uses: ./.github/workflows/gate.yml

  # This job runs the scripts of dependencies, so it gets no credentials.
  build:
    # This runner has buildah and Helm.
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - run: node scripts/release.mjs "$GITHUB_REF_NAME" --registry "$REGISTRY" --out "$RUNNER_TEMP/release"
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: ${{ runner.temp }}/release
          if-no-files-found: error

  publish-package:
    needs: [gate, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: release
    # npm accepts a version only once, so each package has a job that can be repeated alone.
    strategy:
      fail-fast: false
      matrix:
        package: [kvraft, kvraft-client]
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - run: sha256sum --check SHA256SUMS
      - name: Publish the package
        env:
          PACKAGE: ${{ matrix.package }}
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
        run: |
          if [ -z "$NPM_TOKEN" ]; then
            echo "::notice::$PACKAGE is not published, because NPM_TOKEN is not set"
            exit 0
          fi
          url=$(npm config get registry)
          npm config set "${url#*:}:_authToken" "$NPM_TOKEN"
          npm publish "./packages/$PACKAGE-${GITHUB_REF_NAME#v}.tgz" --access public

  publish-image-and-chart:
    needs: [gate, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    environment: release
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - run: sha256sum --check SHA256SUMS
      - name: Publish the images, and then the chart that uses one of them
        env:
          REGISTRY_USERNAME: ${{ secrets.REGISTRY_USERNAME }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: |
          if [ -z "$REGISTRY_PASSWORD" ]; then
            echo "::notice::The images and the chart are not published, because REGISTRY_PASSWORD is not set"
            exit 0
          fi
          : "${REGISTRY:?is not set}" "${REGISTRY_USERNAME:?is not set}"
          version=${GITHUB_REF_NAME#v}
          chart=chart/kvraft-$version.tgz
          if ! helm show values "$chart" | grep --fixed-strings "repository: $REGISTRY/kvraft"; then
            echo "::error::The chart was built for another REGISTRY: run all jobs again"
            exit 1
          fi
          login=(--username "$REGISTRY_USERNAME" --password-stdin "${REGISTRY%%/*}")
          buildah login "${login[@]}" <<< "$REGISTRY_PASSWORD"
          helm registry login "${login[@]}" <<< "$REGISTRY_PASSWORD"
          for name in kvraft kvraft-redis; do
            image=$(buildah pull --quiet "docker-archive:image/$name-$version.tar")
            buildah push --format v2s2 "$image" "docker://$REGISTRY/$name:$version"
          done
          helm push "$chart" "oci://$REGISTRY/charts"
