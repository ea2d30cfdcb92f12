# Publishes a release in the repository that has the tag. See docs/internals/releasing.md.
name: Release

on:
  push:
    tags: ['v[0-9]*']

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Install the tools
        run: |
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update
          apt-get install -y --no-install-recommends apt-utils gpg gpg-agent mmdebstrap skopeo umoci
      - name: Build and sign
        env:
          KEY: ${{ secrets.SIGNING_KEY }}
          SIGNING_PASSPHRASE: ${{ secrets.SIGNING_PASSPHRASE }}
        run: |
          if [ -n "$KEY" ]; then
            SIGNING_KEY=$(mktemp)
            export SIGNING_KEY
            printf '%s\n' "$KEY" >"$SIGNING_KEY"
          else
            echo "::warning::The secret SIGNING_KEY is not set, so this release is not signed."
          fi
          unset KEY
          make release VERSION="${GITHUB_REF_NAME#v}"
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: dist/release
          if-no-files-found: error
          compression-level: 0
          retention-days: 7

  publish:
    needs: [ci, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
      PRERELEASE: ${{ contains(github.ref_name, '-') }}
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: release
      - name: Push the image
        run: |
          version=${GITHUB_REF_NAME#v}
          tags=("${version//+/-}")
          [ "$PRERELEASE" = true ] || tags+=(latest)
          docker load --input pxrun_*_image_amd64.tar.gz
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          for tag in "${tags[@]}"; do
            docker tag localhost/pxrun:latest "ghcr.io/${GH_REPO,,}:$tag"
            docker push "ghcr.io/${GH_REPO,,}:$tag"
          done
      - name: Create the release
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes --prerelease="$PRERELEASE" ./*
