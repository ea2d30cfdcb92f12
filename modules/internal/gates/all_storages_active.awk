# Succeeds if the latest rounds of pvestatd have found all storages of a node active.
# It reads the host name, storage.cfg and .rrd. The variable "now" is the time on the node.
BEGIN { enabled["local"] = 1 } # this storage exists even without a section
NR == 1 { node = $1; sub(/\..*/, "", node); next }
sub(/^[A-Za-z0-9_-]+:/, "") { id = $1; enabled[id] = 1; next }
$1 == "disable" && $2 ~ /^1?$/ { enabled[id] = 0 }
$1 == "nodes" && $0 !~ ("[ \t,;]" node "([ \t,;]|$)") { enabled[id] = 0 }
# A row is pve-storage-9.0/NODE/ID:TIME:... pvestatd renews the row of each active storage every ten seconds.
/^pve2?-storage/ {
	split($0, row, "[/:]")
	age = now - row[4]
	if (row[2] == node && age >= -1 && age <= 15) active[row[3]] = 1
}
END {
	for (id in enabled) if (enabled[id] && !active[id]) exit 1
}
