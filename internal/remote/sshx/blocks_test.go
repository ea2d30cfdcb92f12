package sshx

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBlocksOfOutputEndAtLineEnds(t *testing.T) {
	var got []string
	s := lineSplitter{blocks: true, emit: func(text string) { got = append(got, text) }}
	many := strings.Repeat("x\n", minBlock)
	s.write([]byte("a\nb\nfir"))
	s.write([]byte("st\n" + many + "y\nla"))
	s.write([]byte("st"))
	s.flush()
	require.Equal(t, []string{"a", "b", "first\n" + many + "y", "last"}, got)
}
