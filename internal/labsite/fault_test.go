package labsite

import (
	"testing"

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
