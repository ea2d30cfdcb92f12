# The kernel's network state around a guarded change. A reload of the old file does not bring it back: ifupdown2 leaves
# alone what that file does not bring up, and drops addresses and routes that it does not have.
#
#   note       writes the state to the file "before"
#   compare    prints how the state differs from that
#   announce   tells the neighbours which MAC address each IP address has
#   restore    reloads the network, and corrects what still differs
#
# pxrun sets above: names (the interfaces of both versions of the file), neighbours (a program).
set -f

# A fact is a line "KIND DEVICE VALUE...". What changes by itself is no fact: the ports of guests, carrier, and addresses
# and routes that come from DHCP, from routers' advertisements or from daemons.
parse='
function after(word,    i) {
	for (i = 2; i < NF; i++) if ($i == word) return $(i + 1)
	return ""
}
function link(    parts, words, kind, mac, made) {
	split($0, parts, /\\/)
	split(parts[3], words, " ")
	kind = words[1]
	sub(/:$/, "", $2)
	split($2, words, "@")
	$2 = ""
	mac = after("link/ether")
	if (words[1] ~ guest) { print "guest - " mac; return }
	if (kind == "vlan") made = " link " words[2] " type vlan protocol " after("protocol") " id " after("id")
	else if (kind ~ /^(bridge|bond|tun|wireguard|veth)$/) made = " type " kind
	dev = words[1]
	print "link " dev made
	print "master " dev " " (after("master") == "" ? "none" : after("master"))
	print "mtu " dev " " after("mtu")
	print "state " dev " " ($3 ~ /[<,]UP[,>]/ ? "up" : "down")
	if (mac != "" && $0 !~ / bond_slave /) print "address " dev " " mac
	if (after("vlan_filtering") != "") print "vlan_filtering " dev " " after("vlan_filtering")
}
function address(    i, spec) {
	sub(/\\.*/, "")
	if ($2 ~ guest) return
	if (/ dynamic /) {
		if ($3 == "inet" && !leased[$2]++) print "lease " $2
		split($4, words, "/")
		dynamic[words[1]] = 1
		return
	}
	if (/ (proto|temporary|stable-privacy) / || $4 ~ /^fe80::.*ff:fe/) return
	if ($3 == "inet") { if ($NF != $2) spec = " label " $NF; $NF = "" }
	for (i = NF; i > 3; i--) if ($i !~ /^(secondary|tentative|dadfailed|deprecated|)$/) spec = " " $i spec
	print "addr " $2 " " (/ secondary / ? 2 : 1) spec
}
function route(    proto, rank) {
	gsub(/\\| (linkdown|dead|offload|trap|rt_offload|rt_trap)| error -?[0-9]+/, "")
	proto = after("proto")
	dev = after("dev")
	if (proto !~ /^(boot|static|kernel|)$/ || / (nhid|expires|table local)( |$)/ || dev ~ guest) return
	if (after("src") in dynamic || $1 == "default" && part == "-4" && dev in leased) return
	if (part == "-6" && proto == "kernel" && after("via") == "") return
	# Of IPv4 routes with one destination and metric, the first is used.
	rank = part == "-4" ? ++ranks[$1, $2 ~ /^[0-9]/ ? $2 : "", after("table"), after("metric")] : 1
	$1 = $1
	print "route " (dev == "" ? "-" : dev) " " part " " rank " " $0
}
BEGIN { guest = "^(tap|veth|fwbr|fwpr|fwln)[0-9]+[ip][0-9]+$" }
/^@/ { part = substr($0, 2); next }
part == "link" { sub(/\\ +alias .*/, ""); link() }
part == "addr" { address() }
part ~ /^-/ { route() }
'

# This compares the facts above the line "@now" with those below. It prints "extra FACT", "lacks FACT", and for a setting
# "set KIND DEVICE OLD PRESENT". A new interface or a VPN's tunnel is somebody else's unless a file names it, and so is a
# veth that has gone. A bridge without a MAC address of its own takes that of a guest.
# A boot assigns MAC addresses anew, and does not bring up an unused NIC that an earlier reload had left up.
subtract='
function setting() { return $1 ~ /^(master|mtu|state|address|vlan_filtering)$/ }
function borrowed(mac) { return mac in guests || mac == "00:00:00:00:00:00" }
function foreign(dev) { return !(dev in named) && (dev in was ? was[dev] ~ / type (tun|wireguard)$/ : dev in is) }
function unused(dev) { return was[dev] == "link " dev && !(dev in used) }
BEGIN { n = split(names, words, " "); for (i = 1; i <= n; i++) named[words[i]] = 1 }
$1 == "guest" { guests[$3] = 1; next }
$0 == "@now" { later = 1; next }
!later && ($1 ~ /^(addr|lease|route)$/ || $1 == "master" && $3 != "none") { used[$2] = 1 }
!later && $1 == "link" && $3 == "link" { used[$4] = 1 }
!later { old[++olds] = $0; had[$0] = 1; if ($1 == "link") was[$2] = $0; next }
{ now[++nows] = $0; has[$0] = 1; if ($1 == "link") is[$2] = $0; if (setting()) value[$1, $2] = $3 }
END {
	for (i = nows; i > 0; i--) {
		$0 = now[i]
		if (!($0 in had) && !setting() && !foreign($2) && ($1 == "link" || $2 in was || $2 == "-")) print "extra " $0
	}
	for (i = 1; i <= olds; i++) {
		$0 = old[i]
		if ($0 in has || foreign($2) || $2 != "-" && !($2 in is) && ($1 != "link" || / type veth$/)) continue
		if (!setting()) { print "lacks " $0; continue }
		if (rebooted && ($1 == "address" || $1 == "state" && unused($2))) continue
		present = value[$1, $2]
		if ($1 == "address" && (borrowed($3) || borrowed(present)) || $1 == "master" && foreign(present)) continue
		if (present != "") print "set " $0 " " present
	}
}
'

facts() {
	raw=$(echo @link && ip -d -o link show && echo @addr && ip -o addr show &&
		echo @-4 && ip -4 -o route show table all && echo @-6 && ip -6 -o route show table all) || return
	printf '%s\n' "$raw" | awk "$parse"
}

differences() {
	[ -s before ] && present=$(facts) || return
	rebooted=
	[ ! -s boot_id ] || [ "$(cat boot_id)" = "$(cat /proc/sys/kernel/random/boot_id)" ] || rebooted=1
	{ cat before; printf '@now\n%s\n' "$present"; } | awk -v "names=$names" -v "rebooted=$rebooted" "$subtract"
}

# A reload also drops IPv6 addresses that a router has given, and its next advertisement may be ten minutes away. They
# are noted with their lifetimes, so that they come back and still expire.
note() {
	ip -6 -o addr show | awk '/ dynamic / && !/ temporary / { print $2, $4, $(NF - 2) + 0, $NF + 0 }' >expiring
	cat /proc/sys/kernel/random/boot_id >boot_id
	facts >before && [ -s before ] && sync before boot_id
}

renew() {
	while read -r dev address valid preferred; do
		ip addr add "$address" dev "$dev" valid_lft "$valid" preferred_lft "$preferred" 2>/dev/null
	done <expiring
}

describe() {
	how=$1 kind=$2 dev=$3
	shift 3
	case "$how $kind" in
	"extra link") echo "$dev still exists" ;;
	"lacks link") echo "$dev is missing" ;;
	"extra addr") echo "$dev still has the address $2" ;;
	"lacks addr") echo "$dev lacks the address $2" ;;
	"extra lease") echo "$dev still has an address from DHCP" ;;
	"lacks lease") echo "$dev lacks its address from DHCP" ;;
	"extra route") shift 2 && echo "the route \"$*\" is still there" ;;
	"lacks route") shift 2 && echo "the route \"$*\" is missing" ;;
	"set state") echo "$dev is $2 instead of $1" ;;
	"set address") echo "$dev has the MAC address $2 instead of $1" ;;
	*) echo "$dev has $kind $2 instead of $1" ;;
	esac
}

compare() {
	found=$(differences) || return
	printf '%s\n' "$found" | while read -r line; do [ -z "$line" ] || describe $line; done
}

# Some settings, such as joining a bond, need a link that is down. The state is corrected after them.
set_link() { ip link set dev "$dev" "$@" 2>/dev/null || { ip link set dev "$dev" down && ip link set dev "$dev" "$@"; }; }

# Proxmox's ifupdown2 fails if it misses a bridge that it has made. So it is told, and loses none during a reload.
remove() {
	if [ -s reloaded ]; then
		ifdown "$dev"
		ip link del dev "$dev"
	else
		ip link set dev "$dev" down
	fi
}

correct() {
	how=$1 kind=$2 dev=$3
	shift 3
	case "$how $kind" in
	"extra link")
		case " $names " in *" $dev "*) remove ;; esac ;;
	"lacks link") case $* in *"type vlan"* | "type bridge") ip link add name "$dev" "$@" ;; esac ;;
	"set master") if [ "$1" = none ]; then set_link nomaster; else set_link master "$1"; fi ;;
	"set address") set_link address "$1" ;;
	"set mtu") ip link set dev "$dev" mtu "$1" ;;
	"set state") ip link set dev "$dev" "$1" ;;
	"set vlan_filtering") ip link set dev "$dev" type bridge vlan_filtering "$1" ;;
	"extra addr") shift && ip addr del "$@" dev "$dev" ;;
	"lacks addr") shift && ip addr add "$@" dev "$dev" ;;
	"extra route") family=$1 && shift 2 && ip "$family" route del "$@" ;;
	"lacks route") family=$1 && shift 2 && ip "$family" route append "$@" ;;
	esac
}

# Each correction may change other facts, so the kernel is read again after each kind. Further rounds do what had to wait:
# the MTU of a VLAN for that of its parent, a route for the one to its gateway.
mend() {
	found=$(differences) || return
	for _ in 1 2 3; do
		for step in link master vlan_filtering mtu address state addr route; do
			due=$(printf '%s\n' "$found" | grep "^[a-z]* $step ") || continue
			printf '%s\n' "$due" | while read -r line; do correct $line </dev/null; done 2>>corrections
			found=$(differences) || return
		done
		[ -n "$found" ] || return 0
	done
}

# A port may get its carrier after the guard has ended, so this goes on in the background, for a limited time.
announce() {
	timeout -k 1 40 python3 -c "$neighbours" announce $(awk '$1 == "addr" { print $4 }' before) >/dev/null 2>&1 &
}

# ifupdown2 exits with 89 while another has its lock: that of a person, or one that was killed and has not ended yet.
reload() {
	tries=0
	until ifreload -a; do
		code=$?
		[ $code = 89 ] && [ $((tries += 1)) -lt 20 ] || return $code
		sleep 1
	done
}

# The HA watchdog does not wait for a slow reload, so the kernel is also corrected while one goes on.
restore() {
	rm -f reloaded
	{ reload; echo $? >reloaded; } &
	reloading=$!
	waited=0
	until [ -s reloaded ] || [ $((waited += 1)) -gt 60 ]; do sleep 0.1; done
	[ -s reloaded ] || { mend; announce; }
	wait $reloading
	mend
	renew
	announce
	return "$(cat reloaded)"
}

"$@"
