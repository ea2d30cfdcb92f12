package cli

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestATerminalIsToldOfATemporaryLab(t *testing.T) {
	s, _, errs := quietStreams(t)
	s.ErrTerminal = true
	require.Equal(t, exitOK, Main([]string{"exec", "-i", "../examples/three-nodes", "--lab", "pve1", "--", "true"}, s), errs.String())
	require.Regexp(t, `(?s)\. Using a temporary lab.*To keep a lab: pxrun lab up --detach .*--formed`, errs.String())
}
