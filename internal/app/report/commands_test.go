package report

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSuggestedCommandsGetTheirFlagsOnce(t *testing.T) {
	const id, flags = "01K9ZZZZZZZZZZZZZZZZZZZZZZ", " --state-dir /s"
	got := WithFlags("pxrun resume "+id+". Or: pxrun release "+id, flags)
	require.Equal(t, "pxrun resume "+id+flags+". Or: pxrun release "+id+flags, got)
	require.Equal(t, got, WithFlags(got, flags))
}
