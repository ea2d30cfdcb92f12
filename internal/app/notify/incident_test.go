package notify

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/stretchr/testify/require"
)

func TestTheFirstLinesNameTheIncidentThatStoppedTheRun(t *testing.T) {
	link := &module.Refusal{Gate: "links", Saw: "link 1 is down"}
	crash := &module.Refusal{Gate: "any words", Code: reasons.Incident, Saw: "pve3: vm 101 crashed\ninstalled on pve3: pve-qemu-kvm 10.0.2-4"}
	for name, c := range map[string]struct {
		refused module.Refusals
		done    []string
		want    string
	}{
		"no incident":    {module.Refusals{link}, []string{"pve3"}, "A safety check stopped the run"},
		"no node done":   {module.Refusals{crash}, nil, "An incident stopped the run.\nCause: pve3: vm 101 crashed\n"},
		"two nodes done": {module.Refusals{crash}, []string{"pve3", "pve2"}, "An incident stopped the run after 2 nodes.\nCause: pve3: vm 101 crashed\n"},
		"second refusal": {module.Refusals{link, crash}, []string{"pve3"}, "An incident stopped the run after 1 node.\nCause: pve3: vm 101 crashed\n"},
	} {
		t.Run(name, func(t *testing.T) {
			run := newTracker(Run{Command: "apply"})
			run.id, run.began, run.changed = "01RUN", true, true
			for _, node := range c.done {
				run.soFar.Add(event.Event{Host: node, Body: event.NodeDone{Status: event.Changed}})
			}
			m := run.ended(event.RunDone{Status: event.Refused, Summary: event.Summary{Refused: c.refused}})
			require.True(t, strings.HasPrefix(m.Body, c.want), m.Body)
		})
	}
}
