package ceph

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyPoolsWithoutASpareCopyAreNamed(t *testing.T) {
	m := &OSDMap{Pools: []Pool{{Name: "guests", Size: 3, MinSize: 2}, {Name: "lean", Size: 2, MinSize: 1}}}
	require.Empty(t, m.StopRemedy())

	m.Pools = append(m.Pools, Pool{Name: "scratch", Size: 2, MinSize: 2}, Pool{Name: "single", Size: 1, MinSize: 1})
	require.Regexp(t, "scratch.*single", m.StopRemedy())
	require.NotRegexp(t, "guests|lean", m.StopRemedy())
}
