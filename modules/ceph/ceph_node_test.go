package ceph

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/stretchr/testify/require"
)

func TestOnlyGroupsOfRemovedOSDsAreStale(t *testing.T) {
	const report = `{"report":[{"lv":[
		{"vg_name":"pve","lv_tags":"","devices":"/dev/sda3(0)"},
		{"vg_name":"old","lv_tags":"ceph.cluster_fsid=ours,ceph.osd_fsid=gone,ceph.osd_id=1","devices":"/dev/sdb(0)"},
		{"vg_name":"new","lv_tags":"ceph.cluster_fsid=ours,ceph.osd_fsid=here,ceph.osd_id=1","devices":"/dev/sdc(0)"},
		{"vg_name":"foreign","lv_tags":"ceph.cluster_fsid=theirs,ceph.osd_fsid=x,ceph.osd_id=1","devices":"/dev/sdd(0)"},
		{"vg_name":"mixed","lv_tags":"","devices":"/dev/sde(0)"},
		{"vg_name":"mixed","lv_tags":"ceph.cluster_fsid=ours,ceph.osd_fsid=gone,ceph.osd_id=1","devices":"/dev/sde(9)"}]}]}`
	groups, err := staleGroups([]byte(report), "ours", &ceph.OSDMap{OSDs: []ceph.OSD{{ID: 1, UUID: "here"}}})
	require.NoError(t, err)
	require.Equal(t, map[string]string{"old": "/dev/sdb with osd.1"}, groups)
}

func TestDataAtRiskKeepsTheOSDsOfANode(t *testing.T) {
	for _, c := range []struct {
		size, minSize int
		otherUp       bool
		state, want   string
	}{
		{3, 2, true, "active+undersized+degraded", ""},
		{3, 1, false, "active+undersized+degraded", "left with 1 of its 3 replicas"},
		{1, 1, true, "active+clean", "left with 1 of its 1 replicas"},
		{3, 2, true, "stale+active+clean", "are stale"},
		{3, 2, true, "incomplete", "0 of 8 placement groups are active"},
	} {
		osds := []ceph.OSD{{ID: 0, Host: "a", In: true}, {ID: 1, Host: "b", In: true, Up: true}, {ID: 2, Host: "c", In: true, Up: c.otherUp}}
		cluster := &ceph.Cluster{Status: &ceph.Status{}, Map: &ceph.OSDMap{OSDs: osds, Pools: []ceph.Pool{{Size: c.size, MinSize: c.minSize}}}}
		cluster.Status.PGs.Total, cluster.Status.PGs.States = 8, []ceph.PGState{{Name: c.state, Count: 8}}
		why := cluster.AtRisk(osds[:1])
		require.Contains(t, why, c.want)
		require.Equal(t, c.want == "", why == "", why)
	}
}

func TestARuleThatKeepsReplicasOnOneNodePutsThemAtRisk(t *testing.T) {
	for _, c := range []struct {
		rule ceph.Rule
		size int
		out  bool
		want string
	}{
		{ceph.Rule{Root: "default", Domain: "host"}, 3, false, ""},
		{ceph.Rule{Root: "default", Domain: "osd"}, 3, false, "left with 0 of its 3"},
		{ceph.Rule{Root: "a", Domain: "osd"}, 2, false, "left with 0 of its 2"},
		{ceph.Rule{Root: "default", Domain: "osd"}, 3, true, ""},
		{ceph.Rule{Root: "default", Domain: "host"}, 1, true, ""},
	} {
		cluster := &ceph.Cluster{Status: &ceph.Status{}, Rules: []ceph.Rule{c.rule}, Map: &ceph.OSDMap{Pools: []ceph.Pool{{Size: c.size}}}}
		for id, host := range []string{"a", "a", "a", "b", "b", "c"} {
			above := map[string]string{"host": host, "root": "default"}
			cluster.Map.OSDs = append(cluster.Map.OSDs, ceph.OSD{ID: id, Host: host, Above: above, Up: true, In: host != "a" || !c.out})
		}
		why := cluster.AtRisk(cluster.OSDsOn("a"))
		require.Contains(t, why, c.want)
		require.Equal(t, c.want == "", why == "", why)
	}
}
