package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNoLineBreakTakesTheLabFromACommand(t *testing.T) {
	const command = "pxrun apply rollback --lab"
	for columns := 10; columns < 70; columns++ {
		lines := wrap("the old versions are kept: "+command+", on each node", columns)
		require.Contains(t, strings.Join(lines, "\n"), command, "%d columns", columns)
	}
}
