package cli

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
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

func TestFaultsTakeEveryDuration(t *testing.T) {
	for value, want := range map[string]string{"-2 days": "-48h0m0s", "5m": "5m", "soon": "soon"} {
		f := lab.Fault{Kind: "skew", Value: value}
		require.NoError(t, (&app{}).checkFault(&f))
		require.Equal(t, want, f.Value)
	}
}
