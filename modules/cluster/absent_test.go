package cluster

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

func TestOnlyAMajorityFormsTheClusterOfARecovery(t *testing.T) {
	for name, c := range map[string]struct {
		present         int
		absent, leftOut string
		forms           bool
	}{
		"two of three":         {2, "pve1", "pve1", true},
		"outside a recovery":   {2, "pve1", "", false},
		"one of three":         {1, "pve2 pve3", "pve2 pve3", false},
		"the first one of two": {1, "pve2", "pve2", true},
		"the second of two":    {1, "pve1", "pve1", false},
	} {
		var setbacks []module.Setback
		for node := range strings.FieldsSeq(c.leftOut) {
			setbacks = append(setbacks, module.Setback{Subject: node, Node: node})
		}
		a := attendance{present: make([]pve.NodeState, c.present), absent: strings.Fields(c.absent)}
		require.Equal(t, c.forms, a.spared(canned.New(t, canned.KeepsGoing(setbacks...)).Target), name)
	}
}
