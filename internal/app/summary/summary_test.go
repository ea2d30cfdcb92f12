package summary_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

type bodies = []event.Body

var (
	shutDown    = module.Downtime{Guest: "ct 200 (dns)", Least: true}
	failedStart = module.Downtime{Guest: "ct 200", Least: true, Error: "no start"}
)

func summarize(all ...event.Body) summary.Run {
	var b summary.Builder
	for _, body := range all {
		b.Add(event.Event{Step: "up/packages", Host: "pve1", Body: body})
	}
	return b.Run()
}

func TestWhichGuestsAreDown(t *testing.T) {
	guest := &module.Moved{Guest: "ct 200 (dns)"}
	undo := event.UndoRegistered{ID: "u", Undo: module.Undo{Guest: guest}}
	running := module.Census{Node: "pve1", Running: []int{200}}
	for name, c := range map[string]struct {
		events       bodies
		down, failed int
	}{
		"shut down":            {bodies{shutDown}, 1, 0},
		"failed to start":      {bodies{shutDown, failedStart, shutDown}, 1, 1},
		"started":              {bodies{failedStart, module.Downtime{Guest: "ct:200"}}, 0, 0},
		"seen running":         {bodies{failedStart, running}, 0, 0},
		"seen on another node": {bodies{failedStart, module.Census{Node: "pve2", Arrived: []string{"ct 200"}}}, 0, 0},
		"an outdated census":   {bodies{shutDown, running, module.Census{Node: "pve1"}}, 1, 0},
		"undone":               {bodies{undo, shutDown, event.UndoDone{ID: "u", Guest: guest}}, 0, 0},
		"partly undone":        {bodies{undo, shutDown, event.UndoDone{ID: "u", Guest: guest, Code: reasons.IncompleteUndo}}, 1, 0},
		"the undo fails":       {bodies{undo, shutDown, event.UndoDone{ID: "u", Error: "no start"}}, 1, 1},
		"the resume fails":     {bodies{failedStart, event.RunStarted{}, event.RunDone{Status: event.Refused}}, 1, 1},
		"the resume succeeds":  {bodies{failedStart, event.RunStarted{}, event.RunDone{Status: event.OK}}, 0, 0},
	} {
		down := summarize(c.events...).Down
		assert.Len(t, down, c.down, name)
		assert.Len(t, down.Unplanned(), c.failed, name)
	}
}

func TestWhatWasInstalled(t *testing.T) {
	update := module.Version{Package: "pve-manager", Before: "1", After: "2"}
	downgrade := module.Version{Package: "pve-manager", Before: "2", After: "1"}
	planned := module.PackageSet{Groups: []module.PackageGroup{{Hosts: []string{"pve1"}, Packages: []module.Version{update}}}}
	for name, c := range map[string]struct {
		events bodies
		want   string
	}{
		"only planned":        {bodies{planned, event.HostDone{Status: event.OK}}, ""},
		"an earlier attempt":  {bodies{update, event.RunStarted{}}, "2"},
		"cut off":             {bodies{planned, rollbacks.Installing{}, event.HostDone{Status: event.Failed}}, ""},
		"finished unobserved": {bodies{planned, rollbacks.Installing{}, event.RunStarted{}, event.HostDone{Status: event.OK}}, "2"},
		"its own rollback":    {bodies{rollbacks.Installing{}, update, rollbacks.Restoring{}, downgrade}, ""},
		"a later rollback":    {bodies{rollbacks.Restoring{}, downgrade}, "1"},
	} {
		got := ""
		for _, i := range summarize(c.events...).Installed {
			got += i.Proxmox
		}
		assert.Equal(t, c.want, got, name)
	}
}

func TestASkippedNodeIsNotDone(t *testing.T) {
	skipped := event.NodeDone{Status: event.Skipped}
	assert.Empty(t, summarize(skipped).Hosts.With(summary.Done))
	assert.Len(t, summarize(event.NodeDone{Status: event.Changed}, event.RunStarted{}, skipped).Hosts.With(summary.Done), 1)
}

func TestTheRollbackComesFirstForAGuestThatIsStuck(t *testing.T) {
	first := func(run summary.Run) string {
		s := event.Summary{Rollback: &rollbacks.Report{Ahead: []string{"pve1"}}}
		_, ways := run.Next(s, "R", "", rollbacks.Way{Command: "resume"})
		require.Len(t, ways, 2)
		return ways[0].Command
	}
	assert.Equal(t, "resume", first(summarize(failedStart)))
	assert.Contains(t, first(summarize(failedStart, module.Moved{Guest: "ct 200", To: "pve1", Why: "return"})), rollbacks.Command)
}

func TestAGistKeepsTheCause(t *testing.T) {
	const quoted = "command '/usr/bin/ssh -e none -o 'BatchMode=yes' -o 'HostKeyAlias=pve1' root@pve1 pct start 200' \x1b[31mfailed\x1b[0m\nmore"
	assert.Equal(t, "command 'ssh root@pve1 pct start 200' failed", summary.Gist(quoted))
	assert.Regexp(t, "^start.{200,300}disk full$", summary.Gist("start"+strings.Repeat("ä", 900)+"disk full"))
}
