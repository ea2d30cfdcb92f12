package incidents

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

func TestWhatARecordKeeps(t *testing.T) {
	type list = []incident.Incident
	crash := incident.Incident{Name: "crash:a:vm100@1", Kind: incident.Crash}
	again := incident.Incident{Name: "crash:a:vm100@2", Kind: incident.Crash}
	agent := incident.Incident{Name: "agent:a:vm100", Kind: incident.Agent, Seen: true}
	silent := incident.Incident{Name: "unread:a", Kind: incident.Unread, Seen: true}
	for name, c := range map[string]struct {
		before, want  record
		found, doubts list
		accept        []string
		lasted        bool
	}{
		"a new incident":          {found: list{crash}, want: record{Open: list{crash}}},
		"one whose trace is gone": {before: record{Open: list{crash, agent}}, want: record{Open: list{crash, agent}}},
		"an acceptance": {
			before: record{Open: list{crash}}, accept: []string{"crash:*"}, want: record{Accepted: []string{crash.Name}},
		},
		"an earlier acceptance": {
			before: record{Accepted: []string{crash.Name}}, found: list{crash}, want: record{Accepted: []string{crash.Name}},
		},
		"a repetition": {
			before: record{Open: list{crash}}, found: list{again}, accept: []string{crash.Name}, want: record{Open: list{again}},
		},
		"a doubt":                 {found: list{agent}, doubts: list{agent}},
		"doubts that have lasted": {found: list{agent, silent}, lasted: true, want: record{Open: list{agent}}, doubts: list{silent}},
	} {
		next, doubts := c.before.judge(c.found, checks.Policy{}.WithIncidents(c.accept), c.lasted)
		require.Equal(t, c.want, next, name)
		require.Equal(t, c.doubts, doubts, name)
	}
}

func TestFormatOneOpensAndDamageIsRefused(t *testing.T) {
	r, err := parse([]byte(`{"format":1,"run":"r","mark":{"nodes":{"a":{"at":"2026-03-01T02:00:00Z","boot":"b",` +
		`"running":["vm100"],"agents":["vm100"]}},"known":["backup:100"]},"accepted":["boot:a@1"],"open":[{` +
		`"name":"paused:a:vm100","kind":"paused","node":"a","at":"2026-03-01T02:00:00Z","seen":true,"what":"w",` +
		`"look":"l","packages":["p 1"]}]}`))
	require.NoError(t, err)
	at, guests := time.Date(2026, 3, 1, 2, 0, 0, 0, time.UTC), []string{"vm100"}
	require.Equal(t, &record{
		Format: 1, Run: "r", Accepted: []string{"boot:a@1"},
		Baseline: incident.Baseline{
			Nodes: map[string]incident.NodeBaseline{"a": {At: at, Boot: "b", Running: guests, Agents: guests}},
			Known: []string{"backup:100"},
		},
		Open: []incident.Incident{{
			Name: "paused:a:vm100", Kind: incident.Paused, Node: "a", At: at, Seen: true, What: "w", Look: "l",
			Packages: []string{"p 1"},
		}},
	}, r)
	for text, says := range map[string]string{`{"format":1,"ma`: "damaged", `{}`: "no baseline", `{"format":2}`: "newer"} {
		_, err := parse([]byte(text))
		require.ErrorContains(t, err, says)
	}
}

func TestAResetBindsEveryLaterWatchUntilItIsAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt, ctx := labkit.New(t, 3, nil), t.Context()
		tgt.Form()
		first := New()
		require.NoError(t, first.BeforeChange(ctx, tgt, "pve1"))
		tgt.Must("pve1", `echo "$(date '+%F %T') upgrade corosync:amd64 3.1.9-1 3.1.9-2" >>/var/log/dpkg.log`)
		require.NoError(t, first.End(ctx, tgt, module.BlockPostponed))

		tgt.Lab.Machine("pve3").PowerOff()
		require.ErrorContains(t, New().BeforeChange(ctx, tgt, "pve2"), "pve3: the node is not responding")
		tgt.Lab.Machine("pve3").PowerOn()
		require.NoError(t, tgt.Sleep(ctx, 3*time.Minute))

		_, turn := New().BeforeHost(ctx, tgt)
		for _, err := range []error{
			turn, New().Plan(ctx, tgt), New().End(ctx, tgt, module.BlockComplete),
		} {
			refusal, refused := errors.AsType[*module.Refusal](err)
			require.True(t, refused, err)
			require.Contains(t, refusal.Saw, "pve3: the node booted without a clean shutdown")
			require.Contains(t, refusal.Saw, "installed on pve1: corosync 3.1.9-2")
		}

		status := health.Judge(health.Read(ctx, tgt.In.Nodes, tgt.Conn), pve.WantedCluster(tgt.In, tgt.Whole))
		require.Contains(t, fmt.Sprint(status.Findings), "the incident boot:pve3@")

		tgt.Accepted = []string{"boot:pve3"}
		require.NoError(t, New().BeforeChange(ctx, tgt, "pve2"))
		tgt.Accepted = nil
		require.NoError(t, New().End(ctx, tgt, module.BlockComplete))
		tgt.Must("pve2", "test ! -e "+file)
	})
}

func TestAnotherClusterStopsARunByAnIncidentAndNotBySilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt := labkit.New(t, 3, nil)
		tgt.Form()
		beside := func(err error, found ...incident.Incident) context.Context {
			return incident.WithElsewhere(t.Context(), func(context.Context) ([]incident.Incident, error) { return found, err })
		}
		require.NoError(t, New().BeforeChange(beside(errors.New("cluster b: silent")), tgt, "pve1"))
		require.Contains(t, fmt.Sprint(tgt.Warnings()), "cluster b: silent")

		crash := incident.Incident{Name: "crash:b1:vm100@1", Kind: incident.Crash, Node: "b1", What: "vm 100 crashed"}
		require.ErrorContains(t, New().BeforeChange(beside(nil, crash), tgt, "pve1"), crash.What)
		require.ErrorContains(t, New().BeforeChange(t.Context(), tgt, "pve1"), crash.What, "after a takeover")
	})
}

func TestANodeInItsTurnIsReadIfItAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt, ctx := labkit.New(t, 3, nil), t.Context()
		tgt.Form()
		w := New()
		require.NoError(t, w.BeforeChange(ctx, tgt, "pve1"))
		tgt.Rolls = &module.Block{Away: []string{"pve1"}}

		tgt.Must("pve1", "systemctl reboot")
		require.NoError(t, tgt.Sleep(ctx, 20*time.Second))
		require.False(t, tgt.Lab.Machine("pve1").Up())
		require.NoError(t, w.BeforeChange(ctx, tgt, "pve2"))

		require.NoError(t, tgt.Sleep(ctx, 3*time.Minute))
		require.NoError(t, w.BeforeChange(ctx, tgt, "pve2"))
		tgt.Fault(lab.Fault{Kind: "kernel-oops", Target: "pve1"})
		require.ErrorContains(t, w.BeforeChange(ctx, tgt, "pve2"), "pve1: the kernel had an oops")
	})
}

func TestASilentAgentStopsTheUpdateAlsoIfItsVMIsLockedMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tgt, ctx := labkit.New(t, 2, nil), t.Context()
		tgt.Form()
		require.NoError(t, tgt.Lab.AddGuest(ctx, "pve1", guest.Spec{ID: 100, Running: true, Agent: true}))
		tgt.Eventually("pve1", "qm agent 100 ping")
		w := New()
		require.NoError(t, w.BeforeChange(ctx, tgt, "pve2"))

		tgt.Must("pve1", "qm migrate 100 pve2 --online && sleep 15")
		tgt.Fault(lab.Fault{Kind: "guest-agent-silent", Target: "pve2"})
		tgt.Must("pve2", "(sleep 30; qm set 100 --lock backup) >/dev/null 2>&1 &")
		require.ErrorContains(t, w.BeforeChange(ctx, tgt, "pve1"), "responded on pve1 before, but no longer responds")
		tgt.Must("pve2", "qm config 100 | grep 'lock: backup'")
	})
}

func TestAFinishedRebootOfSomeNodesLeavesNoBaseline(t *testing.T) {
	const install = `echo "$(date '+%F %T') upgrade corosync:amd64 3.1.9-1 3.1.9-2" >>/var/log/dpkg.log`
	for name, c := range map[string]struct {
		before string
		how    module.Ending
		stays  bool
	}{
		"a finished reboot":  {before: "true", how: module.BlockComplete},
		"a postponed reboot": {before: "true", how: module.BlockPostponed, stays: true},
		"an upgraded node":   {before: install, how: module.BlockComplete, stays: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tgt, ctx := labkit.New(t, 3, nil), t.Context()
				tgt.Form()
				limited, w := onlyPVE1{tgt}, New()
				require.NoError(t, w.BeforeChange(ctx, limited, "pve1"))
				tgt.Must("pve1", c.before+`; sleep 2; mkdir -p /var/lib/pxrun
printf 'run r\nboot_id %s\nat %s\n' "$(cat /proc/sys/kernel/random/boot_id)" "$(date +%s)" >`+pve.RestartNote+"; sync; systemctl reboot")
				require.NoError(t, tgt.Sleep(ctx, 4*time.Minute))
				require.NoError(t, w.End(ctx, limited, c.how))
				stored, err := load(ctx, tgt)
				require.NoError(t, err)
				require.Equal(t, c.stays, stored != nil)
			})
		})
	}
}

// onlyPVE1 is a target with --limit pve1.
type onlyPVE1 struct{ module.Target }

func (onlyPVE1) Selected(host string) bool { return host == "pve1" }
