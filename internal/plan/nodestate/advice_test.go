package nodestate

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAdviceNamesOnlyCommandsThatFit(t *testing.T) {
	const resume, release, rollback = "pxrun resume R", "pxrun release pve1", "pxrun apply rollback --arg run=U"
	for n, want := range map[Node][]string{
		{State: InService}:                                        nil,
		{State: Draining, Run: "R"}:                               {resume, release},
		{State: Drained, Run: "R"}:                                {resume, release},
		{State: Drained, Run: "R", Silent: true}:                  {resume},
		{State: Drained, Run: "R", Manual: true}:                  {resume},
		{State: Drained, Run: "R", Manual: true, Running: true}:   {"pxrun approve R"},
		{State: Installing, Run: "R"}:                             {resume},
		{State: HalfInstalled, Run: "R", Rollback: "U"}:           {resume, rollback},
		{State: Rebooting, Run: "R"}:                              {resume},
		{State: Upgraded, Run: "R", Rollback: "U"}:                {resume, rollback, release},
		{State: Upgraded, Run: "R", Rollback: "U", Running: true}: nil,
		{State: RolledBack, Run: "R"}:                             {resume, release},
		{State: Unknown, Run: "R"}:                                {resume},
	} {
		n.Name = "pve1"
		assert.Equal(t, want, regexp.MustCompile(`pxrun [^;]+`).FindAllString(n.Advice(), -1), "%+v", n)
		assert.Equal(t, n.Run == "" || strings.Contains(n.Advice(), release), Nodes{n}.Releasable("R"), "%+v", n)
		assert.True(t, Nodes{n}.Releasable("another"))
	}
}
