package held

import (
	"errors"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// answering is a cluster whose node pve2 gives a reply, and whose node pve1 is off.
func answering(t *testing.T, reply testkit.Reply) *testkit.Target {
	target := testkit.NewTarget(t, "pve2", testkit.NewConn(t, "pve2").On("read what is in progress", reply))
	target.In = &inventory.Cluster{Name: "c", Nodes: []string{"pve1", "pve2"}}
	target.RunID = "mine"
	return target
}

func record(file, content string) testkit.Reply {
	return testkit.Reply{Stdout: "\x00" + file + "\n" + content}
}

var openRecovery = record(RecoveryFile, `{"format":1,"storages":["pbs"],"guests":[100]}`)

func TestWhatAProcedureHolds(t *testing.T) {
	const replacement = "/etc/pve/priv/pxrun-replace-pve3.json"
	stop := "1 " + power.Onboot + " vm:100 open\n"
	for name, c := range map[string]struct {
		record     testkit.Reply
		by         string
		held, free []Thing
	}{
		"no record": {free: []Thing{Node("pve1"), Node("pve2")}},
		"a maintenance": {
			record: record(drainrecord.File,
				`{"run":"r","ignored":{"vm:100":"started"},"onboot_off":["ct:200"],"noout":true,"noout_hosts":["pve2"]}`),
			by:   "run r has taken pve2 out of service",
			held: []Thing{Node("pve2"), HAState("vm:100"), Onboot("ct:200"), Flag("noout", "pve2")},
			free: []Thing{Node("pve1"), HAState("ct:200"), Onboot("vm:100"), Flag("noout", "")},
		},
		"a flag that it has not set": {
			record: record(drainrecord.File, `{"run":"r","noout_hosts":["pve2"]}`), free: []Thing{Flag("noout", "pve2")},
		},
		"this run's maintenance": {record: record(drainrecord.File, `{"run":"mine"}`), free: []Thing{Node("pve2")}},
		"one that it has joined": {
			record: record(drainrecord.File, `{"run":"r","runs":["mine"]}`), free: []Thing{Node("pve2")},
		},
		"a replacement": {
			record: record(replacement, `{"ha_entries":{"rules/db":"pve3"},"replication_jobs":["100-0"]}`),
			by:     "the replacement of pve3 is not finished",
			held:   []Thing{HANodes("db"), Replication("100-0")},
			free:   []Thing{Node("pve2"), Replication("100-1")},
		},
		"its machine is admitted": {
			record: record(replacement, `{"admitted":true,"ha_entries":{"rules/db":"pve3"},"replication_jobs":["100-0"]}`),
			by:     "the replacement of pve3 is not finished",
			held:   []Thing{HANodes("db")},
			free:   []Thing{Replication("100-0")},
		},
		"it is finished": {
			record: record(replacement, `{"admitted":true,"ha_entries":{"rules/db":"pve3"},"finished_by":"r"}`), free: []Thing{HANodes("db")},
		},
		"a stop":  {record: record(power.File, stop), by: "cluster_start", held: []Thing{Onboot("vm:100")}},
		"its end": {record: record(power.File, stop+"1 "+power.Onboot+" vm:100 done\n"), free: []Thing{Onboot("vm:100")}},
		"a recovery": {
			record: openRecovery,
			by:     "recover_complete",
			held:   []Thing{Recovered(100), Backups("pbs")},
			free:   []Thing{Recovered(101), Backups("nfs")},
		},
	} {
		target := answering(t, c.record)
		for _, thing := range c.held {
			by, err := By(t.Context(), target, thing)
			require.NoError(t, err, name)
			assert.Contains(t, by, c.by, "%s: %v", name, thing)
		}
		by, err := By(t.Context(), target, c.free...)
		require.NoError(t, err, name)
		assert.Empty(t, by, name)
	}
}

func TestAnUnreadableRecordIsAnError(t *testing.T) {
	for want, reply := range map[string]testkit.Reply{
		drainrecord.File + " is damaged": record(drainrecord.File, `{"run":`),
		RecoveryFile + " is damaged":     record(RecoveryFile, ""),
		"Input/output error":             {Exit: 1, Stderr: "Input/output error"},
		"connection lost":                {Err: errors.New("connection lost")},
	} {
		_, err := Back(t.Context(), answering(t, reply), "start vm 100", Node("pve2"))
		assert.ErrorContains(t, err, want)
	}
}

func TestARecoveryHoldsTheJobsThatCouldPruneItsBackups(t *testing.T) {
	planned := answering(t, testkit.Reply{})
	planned.Earlier = []module.Planned{{
		Effects: traits.Opaque,
		Change:  module.Change{ID: RecoveryChange, Intent: Recovery{Storages: []string{"pbs"}, Guests: []int{100}}},
	}}
	for name, c := range map[string]struct {
		job  []Thing
		want bool
	}{
		"its storage": {BackupJob("pbs", []int{101}), true},
		"its guest":   {BackupJob("nfs", []int{101, 100}), true},
		"all guests":  {BackupJob("nfs", nil), true},
		"neither":     {BackupJob("nfs", []int{101}), false},
	} {
		for state, target := range map[string]*testkit.Target{"open": answering(t, openRecovery), "planned": planned} {
			held, err := Back(t.Context(), target, "enable the job", c.job...)
			require.NoError(t, err)
			assert.Equal(t, c.want, held, "%s, %s", name, state)
		}
	}
}

func TestWhichGuestsARecoveryLeavesStopped(t *testing.T) {
	for name, c := range map[string]struct {
		id         int
		earlier    string
		runs, want bool
	}{
		"stopped":              {id: 100, want: true},
		"running":              {id: 100, runs: true},
		"about to be started":  {id: 100, earlier: "guest/100/start"},
		"about to be restored": {id: 100, earlier: "guest/100/finish", runs: true, want: true},
		"another guest":        {id: 101},
	} {
		target := answering(t, openRecovery)
		target.Earlier = []module.Planned{{Effects: traits.Opaque, Change: module.Change{ID: c.earlier}}}
		left, err := LeftStopped(t.Context(), target, "add it to HA", c.id, func() bool { return c.runs })
		require.NoError(t, err, name)
		assert.Equal(t, c.want, left, name)
	}
}
