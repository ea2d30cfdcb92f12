package cli

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOneDashIsForCheckAlone(t *testing.T) {
	require.Equal(t, []string{"run", "--check", "-i", "x", "--", "-check"}, oneDash([]string{"run", "-check", "-i", "x", "--", "-check"}))
}
