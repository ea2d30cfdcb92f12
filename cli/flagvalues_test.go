package cli

import (
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
)

func TestFlagsUseTheInputParsers(t *testing.T) {
	root, cmd := &cobra.Command{}, &cobra.Command{}
	root.AddCommand(cmd)
	tags, timeout := cmd.Flags().StringSlice("tags", nil, ""), cmd.Flags().Duration("timeout", 0, "")
	useInputParsers(root)
	require.NoError(t, cmd.ParseFlags([]string{"--tags", "web, db", "--tags", "a\r\nb", "--timeout", "1d 2h"}))
	require.Equal(t, []string{"web", "db", "a", "b"}, *tags)
	require.Equal(t, 26*time.Hour, *timeout)
	require.ErrorContains(t, cmd.ParseFlags([]string{"--tags", " , "}), "no items")
	require.ErrorContains(t, cmd.ParseFlags([]string{"--timeout", "-5s"}), "negative")
	require.NotContains(t, cmd.Flags().FlagUsages(), "default")
}
