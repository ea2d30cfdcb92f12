package health

import (
	"strconv"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// rrd is what pvestatd of all nodes has told in the last five minutes (/etc/pve/.rrd, reference §2.2).
type rrd struct {
	known    bool
	nodes    map[string]bool
	young    map[string]bool // nodes that may not have reported yet
	guests   map[string]rrdGuest
	storages map[string]map[string]storage.Row // by node, then id
}

type rrdGuest struct {
	name, status string
	memory       int64 // configured maximum, bytes
}

// readRRD reads the file of a node. Keys have other names on Proxmox VE 8.
func readRRD(n Node) rrd {
	r := rrd{nodes: map[string]bool{}, guests: map[string]rrdGuest{}}
	text, err := n.text("h_rrd")
	if err != nil {
		return r
	}
	r.known = true
	for name := range pve.RRDNodes.Rows(text) {
		r.nodes[name] = true
	}
	for id, f := range pve.RRDGuests.Rows(text) {
		if len(f) > 7 {
			memory, _ := strconv.ParseInt(f[7], 10, 64)
			r.guests[id] = rrdGuest{name: f[1], status: f[2], memory: memory}
		}
	}
	r.storages = storage.ParseRows([]byte(text))
	return r
}
