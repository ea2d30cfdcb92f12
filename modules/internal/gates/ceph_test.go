package gates

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A task on another node closes the gate if it restarts Ceph's daemons, and the noout that it has set is waited for.
func TestCephTasksOfOtherNodes(t *testing.T) {
	t.Parallel()
	flagged := factsOf(cephSays(func(p map[string]string) {
		p["dump"] = strings.Replace(p["dump"], `["exists","up"]`, `["exists","up","noout"]`, 1)
	}), 0)
	for task, disturbs := range map[string]bool{
		"srvrestart:cluster-mon": true, "srvrestart:pve1-osd": true, "srvstop:osd.3": true, "srvrestart:ceph.target": true, "cephdestroyosd:osd.3": true,
		"srvrestart:pveproxy": false, "srvrestart:monit": false, "vzdump:100": false,
	} {
		running := "UPID:pve1:0003A1B2:00000063:6740ADF3:" + task + ":root@pam: S 1 1 1 0 -1 4194304 0 0 0 0 0 0 0 0 20 0 1 0 99 0 0\n"
		r := reader{
			node: "pve2", f: cluster(3, 0, func(f *Facts) { f.Ceph = &flagged }),
			said: map[string]frame.Answers{"pve1": frame.Of(map[string]frame.Answer{"workers": {Text: []byte(running)}, "replicating": {}})},
		}
		r.tasks()
		assert.Equal(t, !disturbs, r.f.tasks().OK, task)
		assert.Equal(t, !disturbs, Judge(r.f, Options{}).lasting(), task)
	}
}

func TestCephStopsWithItsOnlyNode(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		nodes  int
		change func(*Facts)
		open   bool
	}{
		"a cluster of one":          {1, func(*Facts) {}, true},
		"no cluster":                {1, func(f *Facts) { f.States[0].Conf = nil }, true},
		"a second node":             {2, func(*Facts) {}, false},
		"one outside the inventory": {2, func(f *Facts) { f.States = f.States[:1] }, false},
		"an OSD elsewhere":          {1, func(f *Facts) { f.Ceph.OSDs["pve1"] = []int{0} }, false},
		"a monitor elsewhere":       {1, func(f *Facts) { f.Ceph.AskedMons = nil }, false},
	} {
		c := factsOf(cephSays(nil), 0)
		c.OSDs, c.AskedMons, c.OSDRefusal = map[string][]int{"pve1": {0, 1, 2}}, c.Mons, "EBUSY"
		f := cluster(row.nodes, 0, func(f *Facts) { f.Node, f.Ceph = "pve1", &c })
		row.change(&f)
		assert.Equal(t, row.open, f.cephStop(Options{}).OK, name)
	}
}

func TestUnknownOutputOfCephClosesItsGate(t *testing.T) {
	for _, question := range []string{"status", "dump", "tree", "metadata", "mons"} {
		for _, answer := range []string{"a new format", `{"renamed":[]}`} {
			c := factsOf(cephSays(func(p map[string]string) { p[question] = answer }), 0)
			refusals := Judge(cluster(3, 0, func(f *Facts) { f.Ceph = &c }), Options{}).Refusals("pve2")
			require.Len(t, refusals, 1, question)
			require.Equal(t, "read:pve2:ceph+essential", refusals[0].Problem, question)
		}
	}
}

func TestOnlyHarmlessHealthChecksPassCephsGate(t *testing.T) {
	for check, passes := range map[string]bool{
		"AUTH_INSECURE_SERVICE_TICKETS": true, "AUTH_INSECURE_CLIENT_KEY_TYPE": true, "BLUESTORE_BLUEFS_OVERSIZED": true,
		"POOL_TOO_MANY_PGS": true, "DAEMON_OLD_VERSION": true,
		"AUTH_BAD_CAPS": false, "AUTH_EMERGENCY_CIPHERS_SET": false, "POOL_NO_REDUNDANCY": false, "PG_DAMAGED": false, "NEW_CHECK": false,
	} {
		c := factsOf(cephSays(nil), 0)
		c.Status.Health.Checks = map[string]ceph.Check{check: {Severity: "HEALTH_ERR"}}
		assert.Equal(t, passes, cluster(3, 0, func(f *Facts) { f.Ceph = &c }).CephHealth(Options{}).OK, check)
	}
}
