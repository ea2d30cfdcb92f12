package ceph_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/stretchr/testify/require"
)

// The stored forms are those that a real monitor showed in ceph config dump. An empty one stands for a refusal.
func TestValuesAsMonitorsStoreThem(t *testing.T) {
	for _, c := range []struct{ kind, given, stored string }{
		{"size", "512Mi", "536870912"}, {"size", "06442450944", "6442450944"}, {"size", "1.5G", ""},
		{"uint", "1K", "1000"}, {"uint", "010", "10"}, {"uint", "0", "0"}, {"int", "-07", "-7"}, {"int", "10m", ""},
		{"float", "1209600", "1209600.000000"}, {"float", "14d", ""}, {"secs", "1w", "604800"},
		{"addr", "10.0.0.1", "v2:10.0.0.1:0/0"}, {"addr", "v2:10.0.0.1:0/0", "v2:10.0.0.1:0/0"},
		{"addr", "10.0.0.1:6800", "v2:10.0.0.1:6800/0"}, {"addr", "fd00:0::1", "v2:[fd00::1]:0/0"}, {"addr", "pve1", ""},
		{"addr", "v1:10.0.0.1", "v1:10.0.0.1:0/0"}, {"addr", "[fd00::1]", "v2:[fd00::1]:0/0"},
	} {
		got, err := ceph.Option{Type: c.kind}.Normal(c.given)
		if c.stored == "" {
			require.Error(t, err, c.given)
		} else {
			require.NoError(t, err, c.given)
			require.Equal(t, c.stored, got)
		}
	}
}
