package event_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func TestAJournalKnowsTheLastStateOfANode(t *testing.T) {
	start := func(id string, action module.Action) event.Body {
		return event.ChangeStarted{Change: module.Change{ID: id, Host: "a", Action: action}}
	}
	const out = ", out of service"
	var f event.Folding
	for i, e := range []struct {
		step string
		body event.Body
		want string
	}{
		{"drain", event.StepStarted{Module: "drain"}, ""},
		{"down", event.StepStarted{Module: "downgrade"}, ""},
		{"drain", start("a/ledger", module.Create), "draining" + out},
		{"drain", event.UndoDone{ID: "a/ledger"}, "in service"},
		{"drain", start("a/ledger", module.Create), "draining" + out},
		{"drain", event.HostDone{Status: event.Changed}, "drained" + out},
		{"up", start("a/upgrade", module.Update), "installing" + out},
		{"up", event.ChangeDone{ID: "a/upgrade", Error: "locked", Untouched: true}, "drained" + out},
		{"up", start("a/upgrade", module.Update), "installing" + out},
		{"up", event.ChangeDone{ID: "a/upgrade", Error: "interrupted", GoesOn: true}, "installing" + out},
		{"up", start("a/upgrade", module.Update), "installing" + out},
		{"up", event.ChangeDone{ID: "a/upgrade", Error: "exit 100"}, "half installed" + out},
		{"drain", start("a/ledger", module.Create), "half installed" + out},
		{"up", start("a/upgrade", module.Update), "installing" + out},
		{"up", event.ChangeDone{ID: "a/upgrade"}, "upgraded" + out},
		{"boot", start("a/reboot", module.Reboot), "rebooting" + out},
		{"boot", event.ChangeDone{ID: "a/reboot", Error: "no answer"}, "rebooting" + out},
		{"down", start("a/upgrade", module.Update), "installing" + out},
		{"down", event.ChangeDone{ID: "a/upgrade"}, "rolled back" + out},
		{"release", event.ChangeDone{ID: "a/forget"}, "rolled back, in service"},
	} {
		f.Add(event.Event{Run: "R", Step: e.step, Host: "a", Body: e.body})
		require.Equal(t, e.want, f.History().Nodes.List([]string{"a"}).Of("a").Text(), "event %d", i)
	}
}
