package textdiff_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/textdiff"
	"github.com/stretchr/testify/assert"
)

func TestRevertKeepsTheLaterEdits(t *testing.T) {
	for _, c := range []struct{ first, edited, later, want string }{
		{"running, up 1", "stopped, up 2", "stopped, up 3", "running, up 3"},
		{"is standby", "is stopped", "is primary", "is primary"},
		{"a b", "a b new", "x a b new", "x a b"},
		{"a old", "a", "x a", "x a old"},
		{"", "", "x", "x"},
		{"a", "b", "", ""},
	} {
		assert.Equal(t, c.want, textdiff.Revert(c.first, c.edited, c.later), c)
	}
}
