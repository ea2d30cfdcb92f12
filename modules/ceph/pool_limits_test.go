package ceph

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The cluster has three OSDs, and two pools with 32 placement groups of three replicas: 64 on each OSD.
func TestAPlanRefusesWhatTheMonitorsWould(t *testing.T) {
	fixed := func(pgs int) poolSettings { return poolSettings{Autoscale: "off", PGNum: &pgs} }
	creates := func(pgs int) func(*world) { return func(w *world) { w.pool("new", fixed(pgs)) } }
	changes := func(s poolSettings) func(*world) { return func(w *world) { w.pool("vm", s) } }
	earlier := func(effects forecast.Effect, intent any) func(*world) {
		return func(w *world) {
			w.earlier = forecast.Own(effects, module.Change{ID: "pve1/earlier", Host: "pve1", Intent: intent})
			w.will = planned(w.earlier)
		}
	}
	limit := func(value string) forecast.Several {
		return forecast.Several{
			forecast.Object{Kind: "ceph_config", Key: "global mon_max_pg_per_osd"}, forecast.Fields{"value": value},
		}
	}
	inFile := func(w *world) {
		w.Conf = ceph.ParseConf([]byte("[global]\nfsid = x\nmon max pg per osd = 1K\n"))
	}
	flagged := func(flag string) func(*world) { return func(w *world) { w.Map.Pools[1].Flags = []string{flag} } }
	withFloor := func(w *world) { w.Map.Pools[1].PGsMin = 32 }
	for name, c := range map[string]struct {
		before, plan func(*world)
		want         string
	}{
		"up to the limit":   {plan: creates(186)},
		"beyond it":         {plan: creates(187), want: "each OSD of rule replicated_rule would hold 251"},
		"Proxmox's default": {before: func(w *world) { w.pool("first", poolSettings{Autoscale: "off"}) }, plan: creates(59), want: "hold 251"},
		"a pool that grew":  {before: changes(fixed(128)), plan: creates(128), want: "hold 288"},
		"a destroyed pool":  {before: earlier(0, loads{{pool: "vm"}}), plan: creates(218)},
		"a further OSD":     {before: earlier(0, makes{kind: kindOSD}), plan: creates(256)},
		"an OSD that is out": {before: func(w *world) {
			w.Map.OSDs = append(w.Map.OSDs, ceph.OSD{Above: w.Map.OSDs[0].Above})
		}, plan: creates(256)},
		"an OSD of another root": {before: func(w *world) {
			w.Map.OSDs = append(w.Map.OSDs, ceph.OSD{In: true, Above: map[string]string{"root": "cold"}})
		}, plan: creates(256), want: "hold 320"},
		"a pool of another rule":          {before: earlier(0, loads{{"big", ceph.Rule{Name: "fast"}, 128, 3, 2}}), plan: creates(128)},
		"a raised limit":                  {before: earlier(0, limit("400")), plan: creates(256)},
		"a lowered limit":                 {before: earlier(0, limit("100")), plan: creates(64), want: "at most 100"},
		"a file that no monitor has read": {before: inFile, plan: func(w *world) { w.bears("", w.firstLoad("new", 256)) }, want: "at most 250"},
		"a ceiling":                       {before: func(w *world) { w.Map.Pools[1].PGsMax = 64 }, plan: changes(fixed(128)), want: "pg_num_max 64"},
		"fixed groups":                    {before: flagged("nopgchange"), plan: changes(fixed(16)), want: "nopgchange"},
		"a fixed size":                    {before: flagged("nosizechange"), plan: changes(poolSettings{Size: new(4)}), want: "nosizechange"},
		"a script before":                 {before: earlier(forecast.Opaque, nil), plan: creates(256)},
		"a new pool's own rule does not help": {plan: func(w *world) {
			w.pool("new", poolSettings{PGNum: new(256), CrushRule: "fast", DeviceClass: "ssd"})
		}, want: "rule replicated_rule would hold 320"},
		"nor does a lower size": {plan: func(w *world) { w.pool("new", poolSettings{PGNum: new(256), Size: new(2)}) }, want: "of 3 replicas"},
		"a higher size":         {plan: func(w *world) { w.pool("new", poolSettings{PGNum: new(128), Size: new(5)}) }, want: "of 5 replicas"},
		"erasure coded": {plan: func(w *world) {
			w.pool("new", poolSettings{PGNum: new(256), Erasure: &erasureBlock{K: 2, M: 1}})
		}, want: "rule new-data would hold 256"},
		"a CephFS": {before: earlier(0, makes{kind: kindMDS}), plan: func(w *world) {
			w.filesystem("fs", fsSettings{PGNum: new(160)})
		}, want: "in fs_metadata"},
		"more groups":              {plan: changes(fixed(256)), want: "hold 288"},
		"more replicas":            {before: earlier(0, limit("64")), plan: changes(poolSettings{Size: new(4)}), want: "hold 74"},
		"fewer groups, too many":   {before: earlier(0, limit("10")), plan: changes(fixed(16))},
		"a floor that is too high": {plan: changes(poolSettings{PGNumMin: new(256)}), want: "hold 288"},
		"below the floor":          {before: withFloor, plan: changes(fixed(16)), want: "pg_num would be 16, but pg_num_min would be 32"},
		"a new pool below its floor": {plan: func(w *world) {
			w.pool("new", poolSettings{Autoscale: "off", PGNum: new(16), PGNumMin: new(32)})
		}, want: "pg_num would be 16"},
		"one replica":          {plan: changes(poolSettings{Size: new(1), Lower: []string{"size"}}), want: "from 3 to 1"},
		"a new pool of one":    {plan: func(w *world) { w.pool("new", poolSettings{Size: new(1)}) }, want: "from 3 to 1"},
		"a second application": {plan: changes(poolSettings{Application: "rgw"}), want: "the pool's application is rbd"},
	} {
		t.Run(name, func(t *testing.T) {
			w := healthy(t)
			if c.before != nil {
				c.before(w)
			}
			c.plan(w)
			require.Empty(t, w.errs)
			testkit.Refused(t, w.refusals, c.want)
		})
	}
}

func TestTheLimitIsThatOfTheMonitors(t *testing.T) {
	for limit, want := range map[string]string{"250": "at most 250", "500": ""} {
		s := made(t)
		s.pgLimit = limit
		_, err := testkit.TryPlan(t, cephPool(), s.target(), "name = \"new\"\npg_num = 256")
		testkit.Refused(t, err, want)
	}
}

func TestAPoolHasAtLeastItsFloor(t *testing.T) {
	for _, name := range []string{"new", "vm"} {
		changes := healthy(t).pool(name, poolSettings{PGNumMin: new(64)})
		require.Len(t, changes, 1)
		assert.Contains(t, fmt.Sprint(changes[0].After), "pg_num:64", name)
	}
}

func TestAFloorIsLoweredFirst(t *testing.T) {
	s := made(t)
	vm := s.pools[1]
	vm["options"] = map[string]any{"pg_num_min": 32}
	s.act = func(_, command string) (string, string, int) {
		floor := vm["options"].(map[string]any) //nolint:forcetypeassert // set above
		if strings.Contains(command, "--pg_num 16") && floor["pg_num_min"] == 8 {
			vm["pg_num"], vm["pg_autoscale_mode"] = 16, "off"
		}
		floor["pg_num_min"] = 8
		return "", "", 0
	}
	target := s.target()
	changes := testkit.Plan(t, cephPool(), target, "autoscale = \"off\"\npg_num = 16\npg_num_min = 8")
	require.NoError(t, testkit.Apply(t.Context(), target, changes))
	assert.Equal(t, 16, vm["pg_num"])
}

func TestAPoolThatNeedsMoreRoomSaysSoInItsForecast(t *testing.T) {
	w := healthy(t)
	w.coming, w.earlier = "planned again", forecast.Own(forecast.Opaque, module.Change{Summary: "run it"})
	require.True(t, w.bears("", w.firstLoad("new", 256)))
	require.Contains(t, w.coming, "capacity for the pool's placement groups (320 on each OSD, the limit is 250): run it")
}
