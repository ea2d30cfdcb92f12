package stock

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTasksComeBeforeArguments(t *testing.T) {
	for _, name := range Names() {
		text, _ := Source(name)
		require.NotRegexp(t, `(?ms)^  argument .*^ +task `, string(text), name)
	}
}

func TestPrintedRunbooksHaveNoMarks(t *testing.T) {
	for _, name := range Names() {
		text, _ := Source(name)
		require.NotRegexp(t, `#.* @\w`, string(text), name)
	}
}
