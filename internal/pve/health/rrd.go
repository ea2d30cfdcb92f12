package health

import (
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/pve"
)

// rrd is what pvestatd of all nodes has told in the last five minutes (/etc/pve/.rrd, reference §2.2).
type rrd struct {
	known    bool
	nodes    map[string]bool
	young    map[string]bool // nodes that may not have reported yet
	guests   map[string]rrdGuest
	storages map[string]map[string]rrdStorage // by id, then node
}

type rrdGuest struct {
	name, status string
	template     bool
	memory       int64 // configured maximum, bytes
}

type rrdStorage struct{ time, total, used int64 }

// readRRD reads the file of a node. Keys have other names on Proxmox VE 8.
func readRRD(n Node) rrd {
	r := rrd{nodes: map[string]bool{}, guests: map[string]rrdGuest{}, storages: map[string]map[string]rrdStorage{}}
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
			r.guests[id] = rrdGuest{name: f[1], status: f[2], template: f[3] == "1", memory: memory}
		}
	}
	for place, f := range pve.RRDStorages.Rows(text) {
		node, storage, ok := strings.Cut(place, "/")
		if !ok || len(f) < 3 {
			continue
		}
		total, _ := strconv.ParseInt(f[1], 10, 64)
		used, _ := strconv.ParseInt(f[2], 10, 64)
		if r.storages[storage] == nil {
			r.storages[storage] = map[string]rrdStorage{}
		}
		r.storages[storage][node] = rrdStorage{number(f[0]), total, used}
	}
	return r
}
