# Prints the size, inode and change time of the files that the package reads depend on. It prints nothing if apt does
# not say where its files are. Naming an architecture keeps apt-config from starting dpkg.
paths=$(apt-config shell status Dir::State::status/f marks Dir::State::extended_states/f lists Dir::State::lists/d \
	sources Dir::Etc::sourcelist/f sources_d Dir::Etc::sourceparts/d pins Dir::Etc::preferences/f \
	pins_d Dir::Etc::preferencesparts/d conf Dir::Etc::main/f conf_d Dir::Etc::parts/d archives Dir::Cache::archives/d \
	-o APT::Architectures=all 2>/dev/null) || exit 0
eval "$paths"
[ -n "$archives" ] && cd "$archives" || exit 0
set -- "$conf" "$conf_d"* "${APT_CONFIG:-$conf}"

# A path below /proc/0 never exists, so stat's message about it serves as the heading of a group.
read -r boot </proc/sys/kernel/random/boot_id && [ ${#boot} = 36 ] || exit 0
echo "/proc/0/boot $boot"
echo /proc/0/settings
printf '%s\n' "$paths"
# An included file can be anywhere.
if grep -qs '#include' "$@"; then apt-config dump | sha256sum; fi
exec stat -L -c '%s %i %.9Z %n' -- "$@" "$sources" "$sources_d"* "$pins" "$pins_d"* "${status%/*}/arch" \
	/etc/apt/sources.list /etc/apt/sources.list.d/* \
	/proc/0/lists "$lists"*_* \
	/proc/0/database "$status" "$marks" "${status%/*}/info" "${status%/*}"/updates/[0-9]* \
	/proc/0/kernels /boot/vmlinuz-* /boot/initrd.img-* \
	/proc/0/network /sys/class/net/*/device /etc/network/interfaces /etc/network/interfaces.d/* \
	/etc/systemd/network/*.link /usr/local/lib/systemd/network/*.link \
	/proc/0/records @ArchiveDir@ @ArchiveDir@/* @noteFiles@ \
	/proc/0/downloads *.deb \
	/proc/0/end
