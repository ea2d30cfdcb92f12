package upgrade

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

type targetInWindow struct {
	module.Target
	spare time.Duration
}

func (t targetInWindow) SpareTime() time.Duration { return t.spare }

func TestALockIsAwaitedAsLongAsTheWindowAllows(t *testing.T) {
	for _, c := range []struct {
		set         *time.Duration
		spare, want time.Duration
	}{
		{nil, 3 * time.Hour, 3 * time.Hour},
		{nil, time.Minute, 30 * time.Minute},
		{nil, -time.Hour, 30 * time.Minute},
		{new(5 * time.Minute), 3 * time.Hour, 5 * time.Minute},
		{new(time.Duration(0)), 3 * time.Hour, 0},
		{new(5 * time.Hour), time.Hour, 5 * time.Hour},
	} {
		require.Equal(t, c.want, drainArgs{Lock: c.set}.lockWait(targetInWindow{spare: c.spare}))
	}
}
