#!/bin/bash
# release.sh FOLDER builds all files of a release. `make release` calls it: see docs/internals/releasing.md.
set -euo pipefail
tools=$(dirname "$0")
out=${1:?usage: release.sh FOLDER}

missing=()
for need in apt-ftparchive:apt-utils dpkg-deb:dpkg gpg:gpg gpg-agent:gpg-agent mmdebstrap:mmdebstrap skopeo:skopeo umoci:umoci; do
  command -v "${need%:*}" >/dev/null || missing+=("${need#*:}")
done
if ((${#missing[@]} > 0)); then
  echo "release: programs are missing. On Debian, run: sudo apt install ${missing[*]}" >&2
  exit 1
fi

# An earlier release stays in place until this one is complete.
mkdir -p "$(dirname "$out")"
work=$(mktemp -d "$out.XXXXXX")
trap 'rm -rf "$work"' EXIT
mkdir "$work/empty" "$work/files"

# Find a bad key before the long build.
"$tools/sign.sh" "$work/empty"

# build_packages OS ARCHITECTURE
build_packages() {
  echo "== $1/$2"
  "${MAKE:-make}" -s package GOOS="$1" GOARCH="$2" DIST="$work/files" >/dev/null
}

build_packages linux amd64
build_packages linux arm64
build_packages darwin amd64
build_packages darwin arm64

echo "== container image"
architecture=$(dpkg --print-architecture)
archives=("$work/files"/pxrun_*_linux_"$architecture".tar.gz)
"$tools/image.sh" "$work/files"/pxrun_*_"$architecture".deb "${archives[0]%_linux_*}_image_$architecture.tar.gz"

echo "== apt repository and checksums"
"$tools/sign.sh" "$work/files"

rm -rf "$out"
mv "$work/files" "$out"
printf '%s\n' "$out"/*
