package labsite

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestFaultsTakeEveryDuration(t *testing.T) {
	for value, want := range map[string]string{"-2 days": "-48h0m0s", "5m": "5m", "soon": "soon"} {
		f := lab.Fault{Kind: "skew", Value: value}
		require.NoError(t, CheckFault(&f, nil))
		require.Equal(t, want, f.Value)
	}
}

func TestFaultsAreParsedWithColonsInTheirValues(t *testing.T) {
	for text, want := range map[string]lab.Fault{
		"power-off:pve2:after=10m":            {Kind: "power-off", Target: "pve2", After: 10 * time.Minute},
		"lie:pve1:no: never:match=pvecm":      {Kind: "lie", Target: "pve1", Value: "no: never", Match: "pvecm"},
		"cut-ssh:pve1:phase=join:added:every": {Kind: "cut-ssh", Target: "pve1", Phase: "join:added", Every: true},
	} {
		got, err := ParseFault(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got)
	}
	for _, text := range []string{"", ":pve1", "hang:pve1:nth=x", "hang:pve1:after=-1m"} {
		_, err := ParseFault(text)
		require.Error(t, err, text)
	}
}
