#!/bin/bash
# sign.sh FOLDER makes the folder a flat apt repository, writes SHA256SUMS, and signs both.
# SIGNING_KEY names a file with one private OpenPGP key, and SIGNING_PASSPHRASE unlocks that key.
set -euo pipefail
shopt -s nullglob
folder=${1:?usage: sign.sh FOLDER}

fail() {
  echo "release: $1" >&2
  exit 1
}

# A keyring of its own keeps the user's other keys out of the release.
GNUPGHOME=$(mktemp -d)
export GNUPGHOME
trap 'gpgconf --kill all; rm -rf "$GNUPGHOME"' EXIT

run_gpg() {
  gpg --batch --quiet --pinentry-mode loopback --passphrase-fd 3 "$@" 3<<<"${SIGNING_PASSPHRASE:-}"
}

import_key() {
  local keys
  run_gpg --import -- "$SIGNING_KEY" 2>/dev/null ||
    fail "SIGNING_KEY must name a file with an OpenPGP key. Create one with: gpg --armor --export-secret-keys ID >FILE"
  keys=$(run_gpg --with-colons --list-secret-keys | grep -c '^sec:' || true)
  ((keys == 1)) || fail "$SIGNING_KEY contains $keys private keys, but must contain exactly one"
}

sign_file() {
  run_gpg --armor --digest-algo SHA512 "$@" ||
    fail "cannot sign with $SIGNING_KEY. Check SIGNING_PASSPHRASE, and that the key has not expired"
}

write_indexes() {
  local file release
  # GitHub renames uploaded files with these characters, which pre-release versions have.
  for file in pxrun_*[~+]*; do
    mv "$file" "${file//[~+]/-}"
  done
  apt-ftparchive packages . | sed 's,^Filename: \./,Filename: ,' >Packages
  gzip -9nkf Packages
  release=$(apt-ftparchive -o APT::FTPArchive::Release::Origin=pxrun -o APT::FTPArchive::Release::Label=pxrun release .)
  echo "$release" >Release
  for file in pxrun_*; do
    sha256sum "$file"
  done >SHA256SUMS
}

[[ -z ${SIGNING_KEY:-} ]] || import_key
cd "$folder"
rm -f Release InRelease SHA256SUMS.asc pxrun.asc
write_indexes
if [[ -z ${SIGNING_KEY:-} ]]; then
  echo "release: warning: SIGNING_KEY is not set. Nothing is signed, and apt will not trust the repository." >&2
  exit 0
fi
sign_file --output InRelease --clearsign Release
sign_file --output SHA256SUMS.asc --detach-sign SHA256SUMS
run_gpg --armor --output pxrun.asc --export
