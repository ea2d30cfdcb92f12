# digest what apt's answer depends on
# The first line is the digest. It is the same on hosts that would get the same answer. The others are the size and
# name of each archive that is downloaded already.
set -e
paths=$(apt-config shell status Dir::State::status/f marks Dir::State::extended_states/f lists Dir::State::lists/d \
	sources Dir::Etc::sourcelist/f sources_d Dir::Etc::sourceparts/d pins Dir::Etc::preferences/f \
	pins_d Dir::Etc::preferencesparts/d archives Dir::Cache::archives/d)
eval "$paths"
set -- "$(command -v apt-get)"
for f in "${status%/*}"/updates/[0-9]* "$marks" "$sources" "$sources_d"* "$pins" "$pins_d"*; do
	if [ -f "$f" ]; then set -- "$@" "$f"; fi
done
# Ubuntu phases its updates by the machine's ID.
if grep -qs '^Origin: Ubuntu' "$lists"*Release; then set -- "$@" /etc/machine-id; fi
# The status has holds and apt's own version, the configuration has the architectures, and the running kernel is never
# removed. A large list counts by its size and its server's time, as in apt's own cache; its Release file has its sum.
for f in "$lists"*_*; do
	if [ -f "$f" ]; then set -- "$@" "$f"; fi
done
files=$(find -L "$status" "$@" -maxdepth 0 \( -path "$lists*" -size +4M -printf '%p %s %T@\n' -o -exec sha256sum {} + \))
settings=$(apt-config dump)
read -r kernel </proc/sys/kernel/osrelease
printf '%s\n' "$files" "$settings" "$kernel" | sha256sum
cd "$archives"
set -- *.deb
if [ -e "$1" ]; then stat -L -c '%s %n' -- "$@"; fi
