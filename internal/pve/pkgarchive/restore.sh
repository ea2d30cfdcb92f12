# install the versions from before an upgrade
# The arguments are those of apt-get. RECORD is the folder of the last record. These variables are lists of words:
# RECORDS, ALL, INSTALL (package=archive), REMOVE, PURGE, BAD (package=version), AUTO and MANUAL.
out=$RECORD/output

state() { dpkg-query -W -f '${Status}' "$1" 2>/dev/null; }

# patiently runs dpkg, which does not wait for its lock.
patiently() {
	for _ in 1 2 3 4 5 6 7 8 9 10; do
		said=$(dpkg "$@" 2>&1)
		case $said in *"lock was locked by"*) sleep 30 ;; *) break ;; esac
	done
	[ -z "$said" ] || printf '%s\n' "$said"
}

# excluded prints dpkg's options that leave an archive's edited and deleted configuration files alone, and with them
# the sums by which the next upgrade knows the edits. An edited file returns only if the upgrade has taken it away.
excluded() {
	while read -r how path; do
		if [ "$how" = deleted ] || [ -e "$path" ] || dpkg-query -S "$path" >/dev/null 2>&1; then
			printf '%s\n' "--path-exclude=$path" | sed 's/[][ *\\]/?/g'
		fi
	done <"$1.local"
}

# repair does what apt wants done before it begins, without setting up any of the new versions.
repair() {
	patiently --set-selections # takes in the journal of a dpkg that was killed
	for name in $REMOVE; do
		case $(state "$name") in *reinstreq* | *half-installed)
			patiently --force-remove-reinstreq --force-depends --remove "$name"
			;;
		esac
	done
	for pair in $INSTALL; do
		case $(state "${pair%%=*}") in *reinstreq* | *half-installed)
			# shellcheck disable=SC2086 # a list of words
			patiently $excludes --force-depends --force-breaks --force-conflicts --unpack "${pair#*=}"
			;;
		esac
	done
}

attempt() {
	repair
	for name in $REMOVE; do
		case $(state "$name") in '' | *not-installed | *config-files) ;; *) set -- "$@" "$name-" ;; esac
	done
	for name in $(apt-get -s "$@" 2>/dev/null | awk '$1 == "Remv" || $1 == "Purg" { print $2 }'); do
		case " $REMOVE " in *" $name "* | *" $name:"*) continue ;; esac
		echo "E: apt would also remove $name"
		return 1
	done
	apt-get "$@"
}

logged() {
	{ attempt "$@" && echo "pxrun: apt has finished"; } 2>&1 | tee -a "$out"
	[ "$(tail -n 1 "$out")" = "pxrun: apt has finished" ]
}

# set_aside moves away the removal scripts of new versions that have failed: dpkg has no other way past them.
set_aside() {
	moved=1
	for pair in $BAD; do
		name=${pair%%=*}
		[ "$(dpkg-query -W -f '${Version}' "$name" 2>/dev/null)" = "${pair#*=}" ] || continue
		for when in pre post; do
			sed 's/:[a-z0-9]* package / package /' "$out" | grep -qF " ${name%:*} package $when-removal script" || continue
			script=$(dpkg-query --control-path "$name" "${when}rm")
			if [ -n "$script" ] && mv "$script" "$RECORD/"; then
				echo "pxrun: set aside $script"
				moved=0
			fi
		done
	done
	return $moved
}

set -f
rm -f "${RECORD%/*}/current"
for dir in $RECORDS; do touch "$dir/back" || exit 1; done
echo "$ALL" >>"$RECORD/unfinished" && sync "$RECORD/unfinished" || exit 1
excludes=$(for pair in $INSTALL; do excluded "${pair#*=}"; done)
for option in $excludes; do set -- -o "Dpkg::Options::=$option" "$@"; done
until logged "$@"; do set_aside || exit 100; done
# A file that the upgrade has moved to another package is lost if its old owner is unpacked first.
if grep -q '^Replaced by files in installed package' "$out"; then
	logged --reinstall "$@" || exit 100
fi
for name in $PURGE; do patiently --purge "$name"; done
echo "$AUTO" | xargs -r apt-mark auto >/dev/null || exit 100
echo "$MANUAL" | xargs -r apt-mark manual >/dev/null || exit 100
for dir in $RECORDS; do rm -f "$dir/output" "$dir/unfinished"; done
