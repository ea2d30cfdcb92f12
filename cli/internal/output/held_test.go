package output

import (
	"bytes"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHeldOutputFollowsTheQuestion(t *testing.T) {
	var screen bytes.Buffer
	out := &Held{To: &screen}
	release := out.Hold()
	_, err := io.WriteString(out, "pve2: done\n")
	require.NoError(t, err)
	screen.WriteString("Go on? y\n")
	release()
	_, err = io.WriteString(out, "pve3: done\n")
	require.NoError(t, err)
	require.Equal(t, "Go on? y\npve2: done\npve3: done\n", screen.String())
}

func TestNoMoreThanALimitIsHeld(t *testing.T) {
	var screen bytes.Buffer
	out := &Held{To: &screen}
	defer out.Hold()()
	_, err := out.Write(make([]byte, maxHeld))
	require.NoError(t, err)
	require.Equal(t, maxHeld, screen.Len())
}
