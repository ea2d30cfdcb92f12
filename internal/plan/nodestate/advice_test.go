package nodestate_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/stretchr/testify/assert"
)

func TestAdviceNamesOnlyCommandsThatFit(t *testing.T) {
	const resume, release, rollback = "pxrun resume R", "pxrun release pve1", "pxrun apply rollback --arg run=U"
	for n, want := range map[nodestate.Node][]string{
		{State: nodestate.InService}:                                        nil,
		{State: nodestate.Draining, Run: "R"}:                               {resume, release},
		{State: nodestate.Drained, Run: "R"}:                                {resume, release},
		{State: nodestate.Drained, Run: "R", Silent: true}:                  {resume},
		{State: nodestate.Drained, Run: "R", Manual: true}:                  {resume},
		{State: nodestate.Drained, Run: "R", Manual: true, Running: true}:   {"pxrun approve R"},
		{State: nodestate.Installing, Run: "R"}:                             {resume},
		{State: nodestate.HalfInstalled, Run: "R", Rollback: "U"}:           {resume, rollback},
		{State: nodestate.Rebooting, Run: "R"}:                              {resume},
		{State: nodestate.Upgraded, Run: "R", Rollback: "U"}:                {resume, rollback, release},
		{State: nodestate.Upgraded, Run: "R", Rollback: "U", Running: true}: nil,
		{State: nodestate.RolledBack, Run: "R"}:                             {resume, release},
		{State: nodestate.Unknown, Run: "R"}:                                {resume},
	} {
		n.Name = "pve1"
		assert.Equal(t, want, regexp.MustCompile(`pxrun [^;]+`).FindAllString(n.Advice(), -1), "%+v", n)
		assert.Equal(t, n.Run == "" || strings.Contains(n.Advice(), release), nodestate.Nodes{n}.Releasable("R"), "%+v", n)
		assert.True(t, nodestate.Nodes{n}.Releasable("another"))
	}
}

func TestAGuestIsStartedOnlyWhereThatIsSafe(t *testing.T) {
	for n, safe := range map[nodestate.Node]bool{
		{State: nodestate.Drained}:                            true,
		{State: nodestate.HalfInstalled}:                      true,
		{State: nodestate.HalfInstalled, MixesReleases: true}: false,
		{State: nodestate.Installing}:                         false,
		{State: nodestate.Rebooting}:                          false,
		{State: nodestate.Drained, Silent: true}:              false,
		{State: nodestate.Drained, Manual: true}:              false,
	} {
		n.Name = "pve1"
		assert.Empty(t, nodestate.Nodes{n}.Starts(""))
		n.Down = "ct 200"
		assert.Equal(t, safe, nodestate.Nodes{n}.Starts(" --lab")[0].Command == "pxrun release pve1 --lab", "%+v", n)
		n.Running = true
		assert.Empty(t, nodestate.Nodes{n}.Starts(""), "the run starts the guest itself")
	}
}
