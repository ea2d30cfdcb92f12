package packages

import (
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func TestARunAsksAptAgainWhenItsInputsChange(t *testing.T) {
	t.Parallel()
	h := newAptRoot(t)
	conn := Memoize("pve1", h)
	for _, change := range []struct {
		why, file, text string
		solverRuns      int
	}{
		{"the first probe", "unrelated", "", 1},
		{"a download", "var/cache/apt/archives/one_1%3a2.0_all.deb", "1234", 0},
		{"a newer list", listOfRoot, offer("one", "1:3.0~rc1+b1") + offer("two", "2.0"), 1},
		{"nothing to do", statusOfRoot, have("two", "2.0", "install"), 1},
		{"broken dependencies", statusOfRoot, stanza("one", "1.0", "Status: install ok installed\nDepends: absent\n"), 1},
		{"a failure is not kept", "unrelated", "", 1},
	} {
		h.write(change.file, change.text)
		r, err := conn.Run(t.Context(), Probe())
		require.NoError(t, err)
		require.Equal(t, change.solverRuns, h.solverRuns(), change.why)
		alone, err := h.Run(t.Context(), transport.Command{Script: frame.Script(aptReads()...)})
		require.NoError(t, err)
		h.solverRuns()
		require.Equal(t, outlook(t, alone), outlook(t, r), change.why)
	}
}

func TestASimulationOfTheStockIsRepeatedAfterAnyChange(t *testing.T) {
	t.Parallel()
	h := newAptRoot(t)
	h.write("stock/lists/a_Packages", "")
	c := transport.Command{Script: Remembered(filepath.Join(h.dir, "stock"), "apt-get -s dist-upgrade")}
	for _, change := range [][2]string{
		{"stock/pins", "first"},
		{"stock/pins", "other"},
		{"stock/lists/a_Packages", "longer"},
		{statusOfRoot, have("one", "1.0", "hold") + have("two", "1.0", "install")},
	} {
		h.write(change[0], change[1])
		for _, solverRuns := range []int{1, 0} {
			r, err := h.Run(t.Context(), c)
			require.NoError(t, err)
			require.Contains(t, r.Out(), "Inst two")
			require.Equal(t, solverRuns, h.solverRuns(), change[0])
		}
	}
}
