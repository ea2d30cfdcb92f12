package transport

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestCaptureKeepsHeadAndTail(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		var c Capture
		var all []byte
		for range rapid.IntRange(0, 12).Draw(rt, "writes") {
			p := bytes.Repeat([]byte{byte(rapid.IntRange('a', 'z').Draw(rt, "b"))}, rapid.IntRange(0, 700_000).Draw(rt, "n"))
			c.Add(p)
			all = append(all, p...)
			if rapid.Bool().Draw(rt, "settle") {
				c.settle()
			}
		}
		got := c.Bytes()
		if len(all) <= OutputLimit {
			require.True(rt, bytes.Equal(all, got))
			require.Zero(rt, c.dropped)
			return
		}
		require.True(rt, bytes.Equal(all[:half], got[:half]))
		require.True(rt, bytes.Equal(all[len(all)-half:], got[half:]))
		require.EqualValues(rt, len(all)-len(got), c.dropped)
		require.LessOrEqual(rt, cap(c.tail), 4*half)
	})
}

func TestAnAbridgedAnswerServesNoOtherRead(t *testing.T) {
	for _, c := range []Command{{Script: "cat /a"}, {Argv: []string{"cat", "/a"}}} {
		short := c
		short.Abridge = true
		require.NotEqual(t, c.Identity(), short.Identity())
	}
}
