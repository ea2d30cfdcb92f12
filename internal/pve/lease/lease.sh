# take, claim, keep, leave, drop or look at the lease
verb=$1 run=$2 ttl=$3 pve=$4 dir=$5 host=$6 owner=$7 holder=$8 number=$9 yield=${10}
trap '' HUP PIPE 2>/dev/null
umask 022
margin=$((ttl / 4)) patience=$((ttl / 6)) boot=none
{ read -r boot </proc/sys/kernel/random/boot_id; } 2>/dev/null
case $verb in leave|drop) does=drop;; look) does=look;; *) does=take;; esac

# clock: now, in seconds
clock() {
	if [ "$place" = cluster ]; then now=$(date +%s); return; fi
	{ read -r now idle </proc/uptime; } 2>/dev/null || now=$(date +%s)
	now=${now%%.*}
}

# fields: whose lease it is, when it ends and in which boot, in r, h, e and b; its number in g; the host's name in w
fields() {
	while IFS= read -r line; do
		case $line in
		'"expires": '*,) e=${line#*: } e=${e%,};;
		'"run": "'*'",') r=${line#*: \"} r=${r%\",};;
		'"holder": "'*'",') h=${line#*: \"} h=${h%\",};;
		'"host": "'*'",') w=${line#*: \"} w=${w%\",};;
		'"number": '*,) g=${line#*: } g=${g%,}; case $g in ''|0*|*[!0-9]*) g=0;; esac;;
		'"boot": "'*'",') b=${line#*: \"} b=${b%\",}; return;; # the shell reads byte by byte
		esac
	done
}

# judge: at the time now, the state of the file is free, empty, mine, stale (at its end) or held
judge() {
	r='' h='' w='' g=0 e='' b='' left='' state=held
	if [ ! -e "$file" ]; then state=free; return; fi
	{ fields <"$file"; } 2>/dev/null
	case $e in
	''|*[!0-9]*)
		if [ ! -e "$file" ]; then state=free
		elif [ ! -s "$file" ]; then state=empty
		fi;;
	*)
		left=$((e - now))
		if [ "$place" = local ] && [ "$b" != "$boot" ]; then state=stale
		elif [ "$r/$h" = "$run/$holder" ]; then state=mine
		elif [ "$left" -le 0 ]; then state=stale
		fi
		case $verb.$state in
		take.stale|claim.stale) [ "$g" -lt "$number" ] || { number=$((g + 1)); echo "number $number"; };;
		take.mine|claim.mine) [ "$g" -le "$number" ] || { number=$g; echo "number $number"; };;
		keep.mine) [ "$g" -le "$number" ] || state=held;;
		esac;;
	esac
}

text() { printf '{\n"expires": %s,\n"run": "%s",\n"holder": "%s",\n"number": %s,\n"host": "%s",\n"boot": "%s",\n"owner": %s\n}\n' "$((now + ttl))" "$run" "$holder" "$number" "$host" "$boot" "$owner"; }
answer() { echo "$place $1"; said=$1; }
held() { answer "held $left"; cat "$file"; }

# create: make the file, or fail if there is one
create() {
	wrote=''
	set -C
	{ { wrote=no; text && wrote=yes; } >"$file"; } 2>/dev/null
	set +C
	if [ "$wrote" = no ]; then rm -f "$file"; fi # it is full
	[ "$wrote" = yes ] || return 1
	began=$now
	clock
	[ $((now - began)) -ge $((patience / 2)) ] || return 0 # nobody takes an empty file for left over that soon
	judge
	[ "$state" = mine ]
}

# replace: write the file that is there anew
replace() {
	{ text >"$file.$run"; } 2>/dev/null && mv "$file.$run" "$file" 2>/dev/null && return 0
	rm -f "$file.$run" 2>/dev/null
	return 1
}

enter_local() {
	end=$((now + 30)) # by the clock, which a left-over guard runs out by
	while [ "$now" -lt "$end" ]; do
		k=$((now / 10))
		if mkdir "$dir/guard.$boot.$k" 2>/dev/null; then
			guard=$dir/guard.$boot.$k
			if [ ! -e "$dir/guard.$boot.$((k - 1))" ] && [ ! -e "$dir/guard.$boot.$((k + 1))" ]; then return 0; fi
			rmdir "$guard"
		elif [ ! -d "$dir" ]; then return 1
		fi
		sleep 0.1
		clock
	done
	return 1
}

# guarded: judge again and do it; 1 if it has to be looked at again
guarded() {
	enter_local || { answer busy; return 0; }
	clock
	judge
	did=away
	case $does.$state in
	drop.mine) rm -f "$file" "$dir/receipts" && did=ok;;
	drop.*) did=ok;;
	take.mine) if replace; then did=ok; fi;;
	take.stale) rm -f "$file"; if create; then did=new; else did=again; fi;;
	take.empty)
		did=again
		if [ -n "$waited" ] && [ "$waited" -le "$now" ]; then rm -f "$file"; if create; then did=new; fi; fi;;
	*) did=again;;
	esac
	rmdir "$guard"
	[ "$did" != again ] || return 1
	answer $did
}

local_lease() {
	place=local file=$dir/lease.json n=0 waited=''
	while [ $n -lt 300 ]; do
		n=$((n + 1))
		clock
		judge
		[ "$state" = empty ] || waited=''
		case $does.$state in
		drop.mine)
			if [ "$left" -gt "$margin" ]; then
				if rm -f "$file" "$dir/receipts"; then answer ok; else answer away; fi
				return
			fi;;
		drop.*) answer ok; return;;
		take.held|look.held) held; return;;
		look.*) answer ok; return;;
		take.free)
			if create; then answer new; return; fi
			if [ ! -e "$file" ] && [ $n -gt 5 ]; then answer away; return; fi
			continue;;
		take.mine)
			[ "$w" = "$host" ] || echo "alias $w"
			if [ "$left" -gt "$margin" ]; then
				if replace; then answer ok; else answer away; fi
				return
			fi;;
		take.empty)
			if [ -z "$waited" ]; then waited=$((now + patience)); fi
			if [ "$now" -lt "$waited" ]; then sleep 0.1; continue; fi;;
		esac
		guarded && return
	done
	answer busy
}

# renewed: this run holds the cluster's lease, and has renewed it so recently that it needs no write
renewed() { [ "$does.$state" = take.mine ] && [ "$left" -gt $((ttl * 5 / 6)) ] && [ "$g" = "$number" ]; }

# renewed_meanwhile: another node of this run has renewed the lease since the clock was read
renewed_meanwhile() {
	[ "$verb" = keep ] || return 1
	judge
	renewed || return 1
	clock
	judge
	renewed
}

# enter_cluster: take the guard; 1 if it stays busy, 2 if pmxcfs is not writable, 3 if the guard is no longer needed
enter_cluster() {
	[ -d "$pve/priv/lock" ] || mkdir "$pve/priv/lock" 2>/dev/null # no -p: pmxcfs may be unmounted just now
	guard=$pve/priv/lock/pxrun n=0 missing=0
	while [ $n -lt 200 ]; do
		mkdir "$guard" 2>/dev/null && return 0
		if [ -d "$guard" ]; then
			touch -c -d @0 "$guard" 2>/dev/null
		elif mkdir "$guard.$run.$host" 2>/dev/null; then
			rmdir "$guard.$run.$host" # it can be written: the guard was given back between the two looks
		else
			missing=$((missing + 1))
			[ $missing -ge 5 ] && return 2
		fi
		n=$((n + 1)); sleep 0.1
		if renewed_meanwhile; then return 3; fi
	done
	return 1
}

cluster_lease() {
	place=cluster file=$pve/priv/pxrun-lease.json
	clock
	judge
	case $does.$state in
	drop.mine) ;;
	drop.*) answer ok; return;;
	take.held|take.empty|look.held|look.empty) held; return;;
	look.*) answer ok; return;;
	take.mine) if renewed; then answer ok; return; fi;;
	esac
	enter_cluster
	case $? in
	1) answer busy; return;;
	2) answer away; return;;
	3) answer ok; return;;
	esac
	clock
	judge
	case $does.$state in
	drop.mine) if rm -f "$file"; then did=ok; else did=away; fi;;
	drop.*) did=ok;;
	take.held|take.empty) did=held;;
	take.mine) if replace; then did=ok; else did=away; fi;;
	*) if replace; then did=new; else did=away; fi;;
	esac
	rmdir "$guard"
	if [ $did = held ]; then held; else answer $did; fi
}

# stopping: a renewal meets a host that shuts down. Debian 13 unmounts /run/lock then, which is no loss of the lease.
stopping() {
	[ "$verb" = keep ] || return
	case $(systemctl is-system-running 2>/dev/null) in
	stopping) ;;
	''|unknown) [ -e "${dir%/*/*}/nologin" ];; # systemd or its bus has ended
	*) return 1;;
	esac
}

echo "boot $boot"
receipts=$dir.$LOGNAME # /run/lock is small, and a resume may still need the newest receipts
[ $does != drop ] || [ ! -O "$receipts" ] || find "$receipts" -size +512 -exec mv {} "$receipts.old" \;
if [ $does = take ] && [ -e "$yield" ]; then echo "local off"; exit 0; fi
first=$verb
[ "$verb" != keep ] || [ -e "$dir/lease.json" ] || first=take # a former holder must not occupy a host that has restarted
if [ "$first" = take ] && [ -e "$pve/priv/pxrun-lease.json" ]; then # whose run did not get through to this host for a while still has the cluster
	place=cluster file=$pve/priv/pxrun-lease.json
	clock
	judge
	if [ "$state" = held ]; then held; exit 0; fi
fi
[ $does = look ] || [ -d "$dir" ] || stopping || mkdir -p "$dir" 2>/dev/null
if [ -L "$dir" ] || [ ! -O "$dir" ]; then
	if [ $does != take ]; then echo "local ok"; else echo "local away"; fi
else
	local_lease
	if [ $does = drop ] && [ ! -O / ]; then rmdir "$dir" 2>/dev/null; fi # else it would keep root out
	case $verb.$said in # whoever is refused here must not keep others out of the cluster
	take.ok|take.new|claim.ok|claim.new) ;;
	take.*|claim.*|keep.held*) exit 0;;
	esac
fi
if [ ! -e "$pve/corosync.conf" ]; then echo "cluster none"
elif [ "$verb" = claim ] || [ "$verb" = leave ]; then echo "cluster later"
else cluster_lease
fi
exit 0
