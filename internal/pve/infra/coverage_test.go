package infra

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/require"
)

func TestAGuestOfAnUnknownNodeMayBeAClient(t *testing.T) {
	type values = map[string]string
	for name, c := range map[string]struct {
		kind     string
		values   values
		third    Answer
		isClient bool
	}{
		"the system disk":              {"lvmthin", values{"vgname": "pve"}, Complete, false},
		"Ceph":                         {"rbd", nil, Partial, false},
		"external Ceph of this node":   {"rbd", values{"monhost": "m", "nodes": "b"}, Complete, true},
		"external Ceph of all nodes":   {"rbd", values{"monhost": "m"}, Partial, false},
		"another pool":                 {"zfspool", values{"pool": "rpool2"}, Complete, true},
		"a directory":                  {"dir", values{"path": "/mnt/data"}, Complete, true},
		"a share that others locate":   {"nfs", values{"server": "nas"}, Partial, false},
		"a share of this node alone":   {"nfs", values{"server": "nas", "nodes": "b"}, Complete, true},
		"a disk that a third node has": {"lvm", values{"shared": "1"}, Complete, false},
		"a disk without that witness":  {"lvm", values{"shared": "1"}, Silent, true},
	} {
		s := New(&guest.Site{
			Storages: []config.Section{{ID: "data", Type: c.kind, Values: c.values}},
			Guests:   []guest.Guest{{ID: 100, Node: "b", Status: "running", Volumes: []guest.Volume{{Storage: "data"}}}},
		}, nil)
		s.Coverage = Coverage{"a": Complete, "b": Partial, "c": c.third}
		require.Equal(t, c.isClient, len(s.WithPossibleNodeClients(Outage{}, "a", s.RunsOn).Harms) > 0, name)
		require.Empty(t, s.WithPossibleNodeClients(Outage{}, "b", s.RunsOn).Harms, name)
	}
}
