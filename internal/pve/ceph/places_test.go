package ceph_test

import (
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/stretchr/testify/require"
)

const stretched = `{"nodes":[
{"id":-1,"name":"default","type":"root","children":[-10,-20,-9]},
{"id":-10,"name":"a","type":"datacenter","children":[-2,-3]},{"id":-20,"name":"b","type":"datacenter","children":[-4]},
{"id":-2,"name":"a1","type":"host","children":[0,1]},{"id":-3,"name":"a2","type":"host","children":[2]},{"id":-4,"name":"b1","type":"host","children":[3]},
{"id":-9,"name":"c1","type":"host","children":[4]},
{"id":0,"type":"osd","device_class":"ssd"},{"id":1,"type":"osd","device_class":"hdd"},{"id":2,"type":"osd","device_class":"ssd"},{"id":3,"type":"osd","device_class":"ssd"},{"id":4,"type":"osd","device_class":"ssd"}
]}`

func stretchedMap(t *testing.T) *ceph.OSDMap {
	t.Helper()
	m := &ceph.OSDMap{}
	for id := range 5 {
		m.OSDs = append(m.OSDs, ceph.OSD{ID: id, Up: true, In: true})
	}
	require.NoError(t, m.Locate([]byte(stretched), []byte("[]")))
	return m
}

func TestWhereHostsStand(t *testing.T) {
	m := stretchedMap(t)
	require.Equal(t, "a", m.Under("a2", "datacenter"))
	require.Equal(t, "default", m.Under("a", "root"))
	require.Empty(t, m.Under("c1", "datacenter"))
	require.Empty(t, m.Under("nobody", "datacenter"))
	require.Empty(t, (*ceph.OSDMap)(nil).Under("a1", "datacenter"))
	require.Equal(t, map[string]string{"host": "b1", "datacenter": "b", "root": "default"}, m.OSDs[3].Above)
	require.Equal(t, "b1", m.OSDs[3].Host)
	round := &ceph.OSDMap{OSDs: []ceph.OSD{{ID: 0}}}
	require.NoError(t, round.Locate([]byte(`{"nodes":[{"id":-1,"name":"x","type":"rack","children":[-2]},{"id":-2,"name":"y","type":"rack","children":[-1,0]},{"id":0,"type":"osd"}]}`), []byte("[]")))
	require.Empty(t, round.Under("x", "root"), "a tree that goes round in circles is no endless loop")
}

func TestPlacesOfARule(t *testing.T) {
	all := func(ceph.OSD) bool { return true }
	tests := []struct {
		name string
		rule ceph.Rule
		keep func(ceph.OSD) bool
		want int
	}{
		{"osd", ceph.Rule{Domain: "osd"}, all, 5},
		{"host", ceph.Rule{Domain: "host"}, all, 4},
		{"host of a class", ceph.Rule{Domain: "host", Class: "hdd"}, all, 1},
		{"datacenter", ceph.Rule{Domain: "datacenter"}, all, 2},
		{"two of each, and one has one host", ceph.Rule{Domain: "datacenter", Per: 2}, all, 3},
		{"two of each without the other", ceph.Rule{Domain: "datacenter", Per: 2}, func(o ceph.OSD) bool { return o.ID != 3 }, 2},
		{"rack", ceph.Rule{Domain: "rack"}, all, 0},
	}
	for _, tt := range tests {
		require.Equal(t, tt.want, stretchedMap(t).Places(tt.rule, tt.keep), tt.name)
	}
}

func TestMovesThatLosePlaces(t *testing.T) {
	c := &ceph.Cluster{Map: stretchedMap(t), Rules: []ceph.Rule{{ID: 0, Domain: "host"}, {ID: 1, Domain: "datacenter"}, {ID: 2, Domain: "datacenter", Per: 2}}}
	c.Map.Pools = []ceph.Pool{{Name: "hosts", Size: 3, Rule: 0}, {Name: "sites", Size: 2, Rule: 1}, {Name: "both", Size: 4, Rule: 2}}
	require.Empty(t, c.LostByMoving(map[string]string{"c1": "b"}, "datacenter"))
	require.Equal(t, "pool sites has 2 replicas, but only 1 could be placed (failure domain: datacenter)", c.LostByMoving(map[string]string{"b1": "a"}, "datacenter"), "both has too few before as well")
	require.Empty(t, c.LostByMoving(map[string]string{"b1": "r"}, "rack"))
	require.Equal(t, "datacenter", c.Map.Buckets[1].Kind)
	require.Empty(t, c.Map.OSDs[3].Above["rack"], "the map itself is as it was")
}

func TestRulesOfSeveralSteps(t *testing.T) {
	rules, err := ceph.ParseRules([]byte(`[{"rule_id":5,"rule_name":"per_site","type":1,"steps":[{"op":"take","item_name":"default~ssd"},{"op":"choose_firstn","num":0,"type":"datacenter"},{"op":"chooseleaf_firstn","num":2,"type":"host"},{"op":"emit"}]}]`))
	require.NoError(t, err)
	require.Equal(t, []ceph.Rule{{ID: 5, Name: "per_site", Root: "default", Class: "ssd", Domain: "datacenter", Per: 2}}, rules)
	require.Equal(t, "2 hosts of each datacenter", rules[0].Over())
}

func TestOnlyTheUsualRulesAreInterpreted(t *testing.T) {
	const take, emit = `{"op":"take","item_name":"default"},`, `{"op":"emit"}`
	choose := func(op string, num int, kind string) string {
		return fmt.Sprintf(`{"op":%q,"num":%d,"type":%q},`, op, num, kind)
	}
	hosts := func(num int) string { return choose("chooseleaf_firstn", num, "host") }
	for steps, custom := range map[string]bool{
		take + hosts(0) + emit: false,
		`{"op":"set_choose_tries","num":100},` + take + choose("chooseleaf_indep", 0, "host") + emit: false,
		take + choose("choose_firstn", 0, "room") + hosts(2) + emit:                                  false,
		take + hosts(1) + emit + "," + take + hosts(-1) + emit:                                       true,
		take + choose("choose_firstn", 2, "room") + choose("choose_firstn", 2, "osd") + emit:         true,
	} {
		rules, err := ceph.ParseRules([]byte(`[{"steps":[` + steps + `]}]`))
		require.NoError(t, err)
		require.Equal(t, custom, rules[0].Custom, steps)
	}
}
