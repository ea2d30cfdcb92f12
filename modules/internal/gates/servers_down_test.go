package gates_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/stretchr/testify/require"
)

func TestADamagedDrainRecordCausesAWarning(t *testing.T) {
	const record = `{"guests":[{"fate":"stopped","serves":["qdevice"]}]}`
	for name, c := range map[string]struct {
		read     canned.Fact
		explains bool
		warnings int
	}{
		"sound":      {canned.Read("drain_record", record), true, 0},
		"missing":    {canned.Missing("drain_record"), false, 0},
		"truncated":  {canned.Read("drain_record", record[:20]), false, 1},
		"unreadable": {canned.Unread("drain_record"), false, 1},
	} {
		target := canned.New(t, c.read).Target
		down := gates.ReadDownForDrains(t.Context(), target, []string{"pve1"})
		require.Equal(t, c.explains, down.Explains(checks.Problem{Check: "qdevice"}), name)
		require.Len(t, target.Warnings(), c.warnings, name)
	}
}
