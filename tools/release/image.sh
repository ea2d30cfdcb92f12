#!/bin/bash
# image.sh PACKAGE FILE writes a compressed container image in the format of `docker save`: Debian 13 with the package installed.
# It needs a Debian mirror, and root or user namespaces. It needs no registry and no container runtime.
set -euo pipefail
package=$1
file=${2:?usage: image.sh PACKAGE FILE}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
version=$(dpkg-deb --field "$package" Version)
tag=${version//[~+]/-}
image=$work/layout:image

# git fetches libraries, ssh reads ssh_config, and tini reaps the processes of detached runs.
# shellcheck disable=SC2016 # mmdebstrap sets $1 for its hooks
mmdebstrap --quiet --variant=apt --include=ca-certificates,git,openssh-client,tini \
  --dpkgopt='path-exclude=/usr/share/locale/*' \
  --customize-hook="upload ${package@Q} /pxrun.deb" \
  --customize-hook='chroot "$1" dpkg --install /pxrun.deb >/dev/null' \
  --customize-hook='rm -f "$1/pxrun.deb" "$1/etc/hostname" "$1/etc/resolv.conf"' \
  --customize-hook='mkdir -m 1777 "$1/site" "$1/state"' \
  trixie "$work/root.tar" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"} </dev/null

umoci init --layout "$work/layout"
umoci new --image "$image"
umoci raw add-layer --image "$image" "$work/root.tar"
umoci config --image "$image" \
  --config.entrypoint=tini --config.entrypoint=-s --config.entrypoint=-- --config.entrypoint=pxrun \
  --config.workingdir=/site \
  --config.env=PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin \
  --config.env=LANG=C.UTF-8 \
  --config.env=XDG_STATE_HOME=/state \
  --config.label=org.opencontainers.image.title=pxrun \
  --config.label=org.opencontainers.image.version="$tag"

# With "localhost", a runtime never looks for the name in a public registry.
skopeo copy --quiet --additional-tag localhost/pxrun:latest "oci:$image" "docker-archive:$work/image.tar:localhost/pxrun:$tag"
gzip -n <"$work/image.tar" >"$file"
