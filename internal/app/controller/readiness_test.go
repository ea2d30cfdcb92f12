package controller

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

func TestReadinessGetsNoConnectionDuringARun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := labkit.New(t, 2, nil)
		target.Must("pve2", `mkdir -p /run/lock/pxrun
			printf '{\n"expires": 999999999,\n"run": "A",\n"boot": "%s",\n"owner": {"run": "A"}\n}\n' \
				"$(cat /proc/sys/kernel/random/boot_id)" >/run/lock/pxrun/lease.json`)
		planning, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		connect := connectUnlessLeased(planning, cancel, target.Conn)
		_, err := connect(t.Context(), "pve1")
		require.NoError(t, err)
		for _, host := range []string{"pve2", "pve1"} {
			_, err = connect(t.Context(), host)
			require.ErrorIs(t, err, runningError{"A"}, host)
		}
	})
}

func TestReadinessQuotesADamagedLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := labkit.New(t, 1, nil)
		target.Must("pve1", "mkdir -p /run/lock/pxrun; echo changed >/run/lock/pxrun/lease.json")
		planning, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		_, err := connectUnlessLeased(planning, cancel, target.Conn)(t.Context(), "pve1")
		require.ErrorContains(t, err, `lease.json: "changed"`)
	})
}
