package pve

import (
	"strconv"
	"strings"
)

// RRDKind is what a row of /etc/pve/.rrd is about.
type RRDKind struct {
	old, prefix string // the key of Proxmox VE 8, and how later ones begin
	timeColumn  int
}

// The rows of nodes are named NODE, those of guests ID, and those of storages NODE/STORAGE.
var (
	RRDNodes    = RRDKind{"pve2-node", "pve-node-", 2}
	RRDGuests   = RRDKind{"pve2.3-vm", "pve-vm-", 4}
	RRDStorages = RRDKind{"pve2-storage", "pve-storage-", 0}
)

// Rows gives the columns of the newest row of each name. After pvestatd has changed its format, or a guest has moved
// between major releases, the file has a row in each format for minutes, in any order.
func (k RRDKind) Rows(rrd string) map[string][]string {
	rows := map[string][]string{}
	for line := range strings.Lines(rrd) {
		key, rest, _ := strings.Cut(strings.Trim(line, " \t\r\n\x00"), ":")
		format, name, named := strings.Cut(key, "/")
		if !named || format != k.old && !strings.HasPrefix(format, k.prefix) {
			continue
		}
		row := strings.Split(rest, ":")
		other, twice := rows[name]
		if !twice || k.time(row) > k.time(other) || k.time(row) == k.time(other) && format != k.old {
			rows[name] = row
		}
	}
	return rows
}

// time is when a row was written; 0 if it does not say.
func (k RRDKind) time(row []string) int64 {
	if len(row) <= k.timeColumn {
		return 0
	}
	seconds, _ := strconv.ParseInt(row[k.timeColumn], 10, 64)
	return seconds
}
