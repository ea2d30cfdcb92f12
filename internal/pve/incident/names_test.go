package incident

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/stretchr/testify/require"
)

func TestFormerNamesAreTranslated(t *testing.T) {
	for former, present := range map[string]string{
		"redundancy:pve1:zfs-my-tank-1":    "zfs:pve1:my-tank",
		"redundancy:pve1:bonds-bond0-2":    "bonds:pve1:bond0+2",
		"redundancy:pve1:links-pve2-1":     "links:pve2:1",
		"redundancy:qdevice-192.0.2.5":     "qdevice",
		"redundancy:ceph-OSD_DOWN-2":       "ceph:OSD_DOWN+2",
		"redundancy:pve1:md0@0301T021407":  "raid:pve1:md0@0301T021407",
		"redundancy:pve1:8:16@0301T021407": "multipath:pve1:8:16@0301T021407",
	} {
		stored := Incident{Name: former, Kind: Redundancy, Node: "pve1"}
		require.Equal(t, present, stored.Problem().Name())
		for _, name := range []string{former, present} {
			require.NoError(t, checks.Validate(name))
			require.True(t, checks.Acceptance{Name: name}.Covers(stored.Problem()), name)
			require.True(t, stored.AcceptedBy([]string{name}), name)
		}
	}
}

func TestAFurtherDiskIsANewIncidentUnderBothNames(t *testing.T) {
	lose := func(disks int) func(*world) {
		f := pve.Finding{Node: "pve1", Check: "zfs", Subject: "tank", Degraded: true, Fault: checks.Problem{Level: disks}}
		for i := range disks {
			f.Losses = append(f.Losses, pve.Loss{Part: fmt.Sprint("tank/", i+1)})
		}
		return func(w *world) { w.report.Findings = []pve.Finding{f} }
	}
	found, err := find(lose(1), lose(2))
	require.NoError(t, err)
	require.Len(t, found, 1)
	var stored Incident
	const text = `{"name":"zfs:pve1:tank+2","kind":"redundancy","node":"pve1","former":["redundancy:pve1:zfs-tank-2"]}`
	require.NoError(t, json.Unmarshal([]byte(text), &stored))
	for name, accepts := range map[string]bool{
		"zfs:pve1:tank+2": true, "redundancy:pve1:zfs-tank-2": true, "redundancy:*": true,
		"zfs:pve1:tank": false, "redundancy:pve1:zfs-tank-1": false, "zfs:*": false,
	} {
		require.Equal(t, accepts, found[0].AcceptedBy([]string{name}), name)
		require.Equal(t, accepts, stored.AcceptedBy([]string{name}), name)
	}
}

func TestAGuestThatCannotStartExcusesNoFailedMigration(t *testing.T) {
	for other, covered := range map[string]bool{"qmshutdown": true, "qmigrate": false} {
		n := node{host: "pve1", tasks: parseTasks("UPID:pve1:00000001:00000001:60000000:qmstart:100:root@pam: 60000001 start failed\n" +
			"UPID:pve1:00000002:00000001:60000000:" + other + ":100:root@pam: 60000001 OK\n")}
		s := search{Reading: Reading{nodes: []node{n}}}
		found := s.failedStarts(n)
		require.Len(t, found, 1)
		require.Equal(t, covered, checks.Acceptance{Name: "cannot_start:vm100"}.Covers(s.complete(found[0].Incident).Problem()), other)
	}
}
