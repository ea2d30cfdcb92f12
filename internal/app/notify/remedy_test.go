package notify

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/stretchr/testify/require"
)

func TestARefusalIsNotifiedWithItsFixAndRemedy(t *testing.T) {
	link := &module.Refusal{Gate: "links", Problem: "links:pve2:1", Saw: "link 1 is down", Fix: "check the cable"}
	m := newTracker(Run{Command: "apply"}).ended(event.RunDone{Status: event.Refused, Summary: event.Summary{
		Steps:   []event.StepSummary{{Hosts: []event.HostSummary{{Host: "pve1", Done: []string{"download packages"}}}}},
		Refused: module.Refusals{link, link},
		Remedy:  &remedy.Remedy{Command: "pxrun resume R --accept links:pve2:1"},
	}})
	require.Equal(t, 1, strings.Count(m.Body, "Problem links:pve2:1: link 1 is down\nFix: check the cable\n"))
	require.Contains(t, m.Body, "\n  pxrun resume R --accept links:pve2:1\n")
	require.NotContains(t, m.Subject+m.Body, "nothing was changed")
}
