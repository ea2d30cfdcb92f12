package engine

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/stretchr/testify/require"
)

func TestASharedTreeLosesOnlyWhatThePlanShowed(t *testing.T) {
	h := HostPlan{Condition: "any words", Code: reasons.SharedPath, Changes: []module.Change{{ID: "a", Action: module.Delete}}}
	h.footprint.Deletion = "remove a"
	require.True(t, h.Covers(h.Changes))
	require.False(t, h.Covers([]module.Change{{ID: "a/new", Action: module.Delete}}))
}
