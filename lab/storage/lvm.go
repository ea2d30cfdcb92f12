package storage

import (
	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// LogicalVolume is a guest's volume on LVM.
type LogicalVolume struct {
	Group, Name    string
	Size           int64
	Autoactivation bool
}

func (v LogicalVolume) String() string { return v.Group + "/" + v.Name }

// LogicalVolumes lists the guest volumes that a node sees on a storage. Proxmox VE 8 creates them with autoactivation, 9 without.
func (w *World) LogicalVolumes(node *cluster.Node, s pvetool.Section) []LogicalVolume {
	if s.Type != "lvm" && s.Type != "lvmthin" || !pvecfg.Allowed(s, node.Name()) {
		return nil
	}
	n := w.node(node.Name())
	items := n.blockVolumes(node.Machine().FS.As(0), s, anyGuest)
	w.mu.Lock()
	defer w.mu.Unlock()
	out := make([]LogicalVolume, len(items))
	for i, item := range items {
		out[i] = LogicalVolume{Group: s.Values["vgname"], Name: item.volid[len(s.ID)+1:], Size: item.size, Autoactivation: n.old}
		if on, set := w.autoactivation[out[i].String()]; set {
			out[i].Autoactivation = on
		}
	}
	return out
}

// SetAutoactivation changes a volume's flag. The flag follows a local volume to another node.
func (w *World) SetAutoactivation(v LogicalVolume, on bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.autoactivation[v.String()] = on
}
