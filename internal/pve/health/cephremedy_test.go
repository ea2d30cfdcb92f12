package health

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/stretchr/testify/require"
)

func TestRemediesOfCephNameWhatIsThere(t *testing.T) {
	for complaint, want := range map[string]string{
		"OSDMAP_FLAGS: noscrub flag(s) set":            "if no one is working on a node: ceph osd unset noscrub",
		"OSDMAP_FLAGS: noout,nodeep-scrub flag(s) set": "if no one is working on a node: ceph osd unset noout; ceph osd unset nodeep-scrub",
		"OSDMAP_FLAGS: pauserd,pausewr flag(s) set":    "if no one is working on a node: ceph osd unset pause",
		"OSD_FLAGS: 1 OSDs or CRUSH nodes have flags":  "if no one is working on the node: ceph osd unset-group noout <node>, or unset the flag listed by ceph health detail",
		"MON_DOWN: 1/3 mons down, quorum pve1,pve2":    "bring the monitor's node back online, or start the monitor on that node: systemctl start ceph-mon@<node>",
		"SOMETHING_NEW: this is not known yet":         "see ceph health detail; Ceph's documentation of health checks explains SOMETHING_NEW",
	} {
		t.Run(complaint, func(t *testing.T) {
			check, message, _ := strings.Cut(complaint, ": ")
			remedy, _ := cephRemedy(ceph.Complaint{Check: check, Message: message})
			require.Equal(t, want, remedy)
		})
	}
}
