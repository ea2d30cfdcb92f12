#!/bin/sh
# Written by pxrun, so that a reload of systemd does not wait for a dead share.
PATH=/usr/sbin:/usr/bin:/sbin:/bin
real=/lib/systemd/system-generators/systemd-fstab-generator
unshare --mount --propagation private true || exec "$real" "$@"
exec unshare --mount --propagation private sh -c '@is_share@mounts=$(cat /proc/mounts)
printf "%s\n" "$mounts" | while read -r _ at kind _; do
	is_share "$kind" || continue
	case $at in / | /usr | /etc) continue ;; esac
	umount --lazy --no-mtab --no-canonicalize --internal-only "$(printf "%s\n" "$at" | sed "s/[\\]040/ /g")"
done 2>/dev/null
exec "$@"' sh "$real" "$@"
