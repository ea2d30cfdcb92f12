package ceph

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/legacy"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/stretchr/testify/assert"
)

// Saved plans digest these texts. If a message of MatchDisk changes, extend StoredDiskContents instead of editing them.
func TestWipeKeepsReleasedWording(t *testing.T) {
	osds := &ceph.OSDMap{OSDs: []ceph.OSD{{ID: 9, State: []string{"new"}}}}
	for _, tt := range []struct {
		volume         ceph.Volume
		fsid, released string
	}{
		{ceph.Volume{OSD: 7, Part: "block.db"}, "ours", "it holds the block.db of osd.7"},
		{ceph.Volume{OSD: 7, Part: "block"}, "", "osd.7 of a Ceph cluster that this one knows nothing of"},
		{ceph.Volume{OSD: 7, Part: "block", FSID: "theirs"}, "ours", "osd.7 of another Ceph cluster (theirs)"},
		{ceph.Volume{OSD: 7, Part: "block"}, "ours", "osd.7, which the cluster does not know: it was removed, or belongs to another cluster"},
		{ceph.Volume{OSD: 9, Part: "block"}, "ours", "osd.9 is on it, down, and part of no host: its creation was cut off, or is under way"},
	} {
		device := byIDOf("pve1", "sdc")
		tt.volume.Paths = []string{"/dev/sdc"}
		node := &ceph.Node{
			Disks:   []ceph.Disk{{Path: "/dev/sdc", Type: "disk"}},
			Links:   map[string]string{device: "/dev/sdc"},
			Volumes: []ceph.Volume{tt.volume},
		}
		if found := contents(ceph.MatchDisk(node, osds, tt.fsid, device)); assert.Len(t, found, 1) {
			assert.Equal(t, tt.released, legacy.StoredDiskContents(found[0]))
		}
	}
}
