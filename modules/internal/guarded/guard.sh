# The guard of one change by pxrun. It makes the change, and reverts it unless pxrun confirms it in time.
# By hand: sh guard status, sh guard revert
#
# One atomic step decides. For local files it is the creation of the link "verdict". For files of /etc/pve it is the
# removal or renaming of the ballot, which all nodes share:
#   .armed -> .open      the first node writes the files
#   .open  -> (none)     confirmed
#   .armed -> (none)     given up before the change
#   .open  -> .revert    reverted; whoever sees this puts the old files back and then removes it
. "${0%/*}/settings"
root=/var/lib/pxrun/trial
dir=$root/$id
ballot=/etc/pve/priv/pxrun-trial-$id
unit=pxrun-trial-$name.service
units=/etc/systemd/system
cd "$dir" || exit 1

say() { state=$1; echo "$1" >state.tmp; mv state.tmp state; }
because() { [ -s why ] || echo "$1" >why; }
clock() { read -r now _ </proc/uptime; now=${now%.*}; }
is_open() { [ "$(readlink "$root/open")" = "$id" ]; }

# limited SECONDS COMMAND kills all processes of the command at once. A SIGTERM would end only the shell, and timeout
# with it: a program that catches the signal, as ifreload does, would live on with its lock.
limited() { timeout -s KILL "$@" </dev/null; }
# bounded SECONDS FUNCTION runs what may hang in /etc/pve.
bounded() { limited "$1" sh "$dir/guard" "$2" >>log 2>&1; }
hook() {
	limited "$1" sh -e "$2" >>log 2>&1 && return
	[ $? != 137 ] || echo "$2 was killed; it may take $1 s" >>log
	return 1
}

# "each FUNCTION VERSION" of the settings calls these with a version (old or new), a number and a path.
same() { if [ -e "$1.$2" ]; then cmp -s "$1.$2" "$3"; else [ ! -e "$3" ]; fi; }
put() {
	if same "$@"; then return; fi
	# The file is read once: another node may be replacing it.
	if cat "$3" >found 2>/dev/null && ! same old "$2" found && ! same new "$2" found; then mv found "edited.$2"; fi
	if [ -z "$shared" ]; then put_local "$@"; else (put_shared "$@"); fi
}

# put_shared works from inside the mount. If pmxcfs stops meanwhile, no path leads to the bare mount point.
put_shared() {
	cd /etc/pve && [ -e .members ] || return
	file=.${3#/etc/pve} tmp=.${ballot#/etc/pve}.$node.tmp
	[ -e "$dir/$1.$2" ] || { rm -f "$file"; return; }
	mkdir -p "${file%/*}" && cat "$dir/$1.$2" >"$tmp" && mv -f "$tmp" "$file"
}

# put_local writes through a symbolic link. The new file starts as a copy of the present one, for its mode, owner and ACL.
# What the change removes is kept as removed.N, so that a link comes back as a link, and a file with its permissions.
put_local() {
	if [ "$1" = new ] && [ ! -e "new.$2" ]; then
		cp -a "$3" "removed.$2" && sync . && rm -f "$3" && sync "${3%/*}"
		return
	fi
	mkdir -p "${3%/*}" || return
	if [ -L "removed.$2" ] && [ ! -e "$3" ]; then cp -a "removed.$2" "$3" && sync "${3%/*}" || return; fi
	file=$(readlink -f "$3") || return
	tmp=${file%/*}/.pxrun-trial
	model=$file
	[ -e "$model" ] || model=removed.$2
	if [ -e "$1.$2" ]; then
		rm -f "$tmp" && { [ ! -e "$model" ] || cp -a "$model" "$tmp"; } && cat "$1.$2" >"$tmp" && sync "$tmp" &&
			mv -f "$tmp" "$file" || return
	else
		rm -f "$file" || return
	fi
	sync "${file%/*}/"
}
are_old() { each same old; }
are_new() { each same new; }

mounted() { [ -e /etc/pve/.members ]; }
writable() { mounted && touch "$ballot.$node" 2>/dev/null && rm -f "$ballot.$node"; }
uses_ha() { [ -e /etc/pve/ha/resources.cfg ]; }
count() { corosync-quorumtool -s 2>/dev/null | sed -n 's/^Total votes: *\([0-9]*\).*/\1/p' >votes; }
# well: the cluster has all the votes that it had, and /etc/pve takes writes, which is what HA needs.
well() {
	[ -n "$had" ] || return 0
	bounded 3 count && read -r votes <votes && [ "$votes" -ge "$had" ] || return
	[ -z "$wrote" ] || bounded 3 writable
}

offer() {
	if [ -n "$first" ]; then mounted && touch "$ballot.armed"; else until [ -e "$ballot.armed" ]; do sleep 0.2; done; fi
}
closed() { [ ! -e "$ballot.armed" ] && [ ! -e "$ballot.open" ]; }
decided() { if [ -n "$shared" ]; then bounded 3 closed; else [ -L verdict ]; fi; }

arm() {
	mkdir -p "$units/multi-user.target.wants" && cp unit "$units/$unit" &&
		ln -sfT "$units/$unit" "$units/multi-user.target.wants/$unit" || return
	sync ./* . "$root" "$units/$unit" "$units" "$units/multi-user.target.wants" || return
	if bounded 5 count && read -r had <votes; then
		if bounded 5 writable; then wrote=1; fi
		if bounded 5 uses_ha; then patience=$ha_patience; fi
	elif [ -e /etc/corosync/corosync.conf ] && systemctl -q is-active corosync; then
		echo "corosync-quorumtool does not count the votes" >&2
		return 1
	fi
	[ -z "$shared" ] || bounded 10 offer
}

write() {
	are_old || { because "somebody has changed the file since it was read"; return 1; }
	[ ! -s snapshot ] || sh snapshot note || { because "the running state could not be read"; return 1; }
	touch written && sync written . || return
	[ -z "$shared" ] || mv "$ballot.armed" "$ballot.open" || return
	each put new || return
	# Another node may have finished a revert before the write arrived.
	[ -z "$shared" ] || [ -e "$ballot.open" ] || { each put old; return 1; }
}

# The change is a unit of its own, so that one that hangs can be killed with all its processes.
activate() {
	say changing
	systemd-run -q --collect --unit "pxrun-change-$id" -p KillMode=process sh "$dir/guard" change
}
change() { sh -e activate >>log 2>&1 </dev/null; echo $? >activated; }

step() {
	if [ "$state" = changing ] && [ -s activated ]; then
		read -r code <activated
		if [ "$code" = 0 ]; then say active; else because "the change failed with exit status $code"; fi
	elif [ "$state" = armed ] && [ -z "$first" ]; then
		if bounded 3 are_new; then activate || because "the change could not be started"; fi
	elif [ "$state" = armed ] && [ -e go ]; then
		bounded 10 write && activate || because "the change could not be started"
	fi
}

watch() {
	clock
	began=$now
	say armed
	until [ -s why ] || decided; do
		step
		clock
		if [ $((now - began)) -ge "$within" ]; then
			because "no confirmation arrived within $within s"
		elif [ $((now - began)) -ge "$patience" ] && ! well; then
			because "the cluster lost votes, or /etc/pve stopped taking writes"
		else
			sleep 0.3
		fi
	done
}

rescue() { [ -n "$rescued" ] || { hook 20 rescue && rescued=1; }; }
# The first attempt may hang by chance. The second has time for a node that is slow.
restore() { hook 60 restore || hook 300 restore; }
differences() { limited 10 sh snapshot compare 2>/dev/null || echo "the running state cannot be read"; }

# settle succeeds once the files of /etc/pve are final. Only a node that can write has a current view of them.
settle() {
	writable || return
	rm "$ballot.armed" 2>/dev/null || mv "$ballot.open" "$ballot.revert" 2>/dev/null
	if [ -e "$ballot.revert" ]; then each put old && rm -f "$ballot.revert"; fi
	closed && [ ! -e "$ballot.revert" ] && mounted || return
	if [ -s activated ] && ! are_old; then touch stays; fi
}

finish_shared() {
	if [ -s why ] && ! well; then rescue; fi
	until bounded 10 settle; do
		rescue
		sleep 1
	done
	if [ -e stays ]; then
		[ -z "$rescued" ] || restore
		end kept
	fi
	because "another node began the revert"
	[ -z "$first" ] || [ -e written ] || [ -n "$rescued" ] || end refused
	if restore; then end reverted; else end failed; fi
}

finish_local() {
	ln -sT revert verdict 2>/dev/null
	[ "$(readlink verdict)" != keep ] || end kept
	sync .
	[ -e written ] || end refused
	[ -n "$booting" ] || rescue
	until each put old 2>>log; do
		[ -z "$booting" ] || exit 1
		sleep 1
	done
	[ -z "$booting" ] || end reverted
	if restore; then outcome=reverted; else outcome=failed; fi
	[ ! -s snapshot ] || differences >left
	end "$outcome"
}

finish() {
	case $state in kept | reverted | refused | failed) end "$state" ;; esac
	[ ! -s why ] || say reverting
	[ -n "$booting" ] || [ -s activated ] || systemctl kill -s KILL "pxrun-change-$id" 2>/dev/null
	if [ -n "$shared" ]; then finish_shared; else finish_local; fi
}

end() {
	say "$1"
	sync state .
	echo "$name, run $run: $1"
	[ "$1" = failed ] || rm -rf saved
	rm -f "$units/multi-user.target.wants/$unit" "$units/$unit"
	ls -td "$root"/*-* | tail -n +6 | while read -r old; do [ "$old" = "$dir" ] || rm -rf "$old"; done
	mv -fT "$root/open" "$root/last"
	exit 0
}

guard() {
	if is_open; then
		because "the guard was interrupted"
		[ -z "$shared" ] || rescue
	elif [ -n "$state" ]; then
		exit 0
	elif ! ln -sT "$id" "$root/open"; then
		because "another change is waiting for its confirmation"
		say refused
		exit 0
	elif arm 2>>log; then
		watch
	else
		because "the guard could not be set up"
		[ -z "$first" ] || [ -z "$shared" ] || bounded 10 settle
		end refused
	fi
	finish
}

start() {
	systemd-run -q --collect --unit "pxrun-guard-$id" --description "Revert the $name change of pxrun unless it is confirmed" \
		-p KillMode=process -p Restart=on-failure -p OOMScoreAdjust=-1000 sh "$dir/guard" guard
}

boot() {
	because "the node restarted"
	if [ -n "$shared" ] || [ -e save ] || systemctl -q is-active networking; then start; else booting=1 && finish; fi
}

confirm() {
	[ "$state" = active ] && [ ! -s why ] || return
	if [ -n "$shared" ]; then rm "$ballot.open"; else ln -sT keep verdict && sync .; fi
}

revert() {
	because "${1:-it was reverted by hand}"
	if is_open && ! systemctl -q is-active "pxrun-guard-$id"; then start; fi
}

status() {
	if is_open; then echo "open $within"; fi
	printf 'name %s\nrun %s\nstate %s\n' "$name" "$run" "$state"
	if [ -e seen ]; then echo seen; fi
	if [ -s why ]; then sed 's/^/why /' why; fi
	for f in edited.*; do if [ -e "$f" ]; then echo "edited $dir/$f"; fi; done
	if [ -s left ]; then differences | grep -Fx -f left | sed 's/^/left /'; fi
	if [ -s log ]; then tail -n 5 log | sed 's/^/log /'; fi
}

# begin precedes a change that pxrun makes itself.
begin() { [ "$state" = armed ] && [ ! -s why ] && mkdir saved && hook 20 save && touch written && sync written .; }
go() { touch go; }
seen() { touch seen; }

state= had= wrote= rescued= booting=
if [ -s state ]; then read -r state <state; fi
"$@"
