package gates

import (
	"bytes"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

func TestTheBaselineHasClearedFailuresButNoRepairedOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := machine.New(machine.Options{Name: "pve1"})
		defer m.Close()
		m.LogResult("cleared.service", "exit-code")
		m.LogResult("repaired.service", "exit-code")
		m.LogStarted("repaired.service", "")
		var out bytes.Buffer
		m.Shell(t.Context(), frame.Unbuffered(BaselineReads...), machine.Proc{Argv: []string{"sh"}, Stdout: &out, Stderr: &out})
		before := ParseBaseline(frame.Stored(frame.Answer{Text: out.Bytes()}))
		require.Equal(t, []string{"cleared.service"}, before.failedUnits)
	})
}
