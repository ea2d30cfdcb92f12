package ceph

import (
	"encoding/json"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/stretchr/testify/require"
)

func TestStoredDiskRecord(t *testing.T) {
	const stored = `{"format":1,"uuid":"48bc06c4-d632-4ac6-a74e-36a723ffad5c","node":"pve1","declared":"/dev/disk/by-id/ata-A",` +
		`"new":{"Node":null,"Device":"/dev/disk/by-id/ata-B","DBDevice":"/dev/disk/by-id/nvme-N","DBSize":12,` +
		`"WALDevice":"/dev/disk/by-id/nvme-W","WALSize":2,"Class":"gold","Encrypted":true,"Wipe":""},"finished_by":"01RUN"}`
	var record diskRecord
	require.NoError(t, json.Unmarshal([]byte(stored), &record))
	again, err := json.Marshal(record)
	require.NoError(t, err)
	require.JSONEq(t, stored, string(again))
}

// clusterOf has one pool of three replicas, and an OSD on each of the hosts.
func clusterOf(state string, hosts ...string) *ceph.Cluster {
	c := &ceph.Cluster{Status: &ceph.Status{}, Map: &ceph.OSDMap{Pools: []ceph.Pool{{Name: "vm", Size: 3, MinSize: 2}}}}
	c.Status.PGs.Total = 8
	c.Status.PGs.States = []ceph.PGState{{Name: state, Count: 8}}
	for id, host := range hosts {
		c.Map.OSDs = append(c.Map.OSDs, ceph.OSD{ID: id, Host: host, Up: true, In: true})
	}
	return c
}

func TestWhenCephStillNeedsAnOSD(t *testing.T) {
	three, four := []string{"a", "b", "c"}, []string{"a", "b", "c", "d"}
	const needed = ""
	for name, row := range map[string]struct {
		hosts     []string
		state     string
		down      []int
		replacing bool
		question  string
	}{
		"copies can move":             {four, "active+clean", nil, true, "safe-to-destroy"},
		"copies have no other place":  {three, "active+clean", nil, true, "ok-to-stop"},
		"copies do not fit":           {four, "active+remapped+backfill_toofull", nil, true, "ok-to-stop"},
		"a removal always waits":      {four, "active+remapped+backfill_toofull", nil, false, "safe-to-destroy"},
		"a second copy is needed":     {three, "active+undersized+degraded", []int{1}, true, needed},
		"another copy may be damaged": {three, "active+clean+inconsistent", nil, true, needed},
		"a dead OSD is replaced":      {four, "active+undersized+degraded", []int{0}, true, "ok-to-stop"},
		"a dead OSD is removed":       {four, "active+undersized+degraded", []int{0}, false, "safe-to-destroy"},
		"below min_size":              {three, "undersized+degraded+peered", []int{0, 1}, true, needed},
		"its only copy":               {three, "stale+active+clean", []int{0}, true, needed},
		"unfound objects":             {three, "active+recovery_unfound+degraded", []int{0}, false, needed},
	} {
		c := clusterOf(row.state, row.hosts...)
		for _, id := range row.down {
			c.Map.OSDs[id].Up = false
		}
		why, question := stillNeeded(c, 0, row.replacing)
		if why != "" {
			question = needed
		}
		require.Equal(t, row.question, question, name)
	}
}

func TestTheOldOSDIsDestroyedOnlyAfterItsDiskHasASuccessor(t *testing.T) {
	x := &exchange{exists: true}
	require.Error(t, x.destroyOld(t.Context(), nil))
}

func TestAnAbandonedReplacementDoesNotTakeOverTheNextOne(t *testing.T) {
	const clean, filling = "active+clean", "active+remapped+backfilling"
	for name, row := range map[string]struct {
		writer, state, device string
		out, anew             bool
	}{
		"its own resume":             {writer: "this", state: clean},
		"a repeat during the wait":   {writer: "old", state: filling, device: "new"},
		"a later command":            {writer: "old", state: clean, anew: true},
		"another disk":               {writer: "old", state: filling, device: "spare", anew: true},
		"a successor that is out":    {writer: "old", state: filling, out: true, anew: true},
		"an older release's resume":  {state: clean, device: "new"},
		"an older release's failure": {state: clean, device: "spare", anew: true},
	} {
		x := &exchange{
			world: &world{Cluster: clusterOf(row.state)}, args: osdArgs{Device: row.device}, exists: true,
			old:    ceph.OSD{UUID: "successor", NodeName: "pve1", Up: true, In: !row.out},
			stored: diskRecord{UUID: "first", Run: row.writer, New: diskBlock{Device: "new"}},
		}
		require.Equal(t, row.anew, x.concernsSuccessor("this"), name)
	}
}
