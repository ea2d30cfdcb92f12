package lease

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

func TestTheLeaseSurvivesRenewalsDuringAndAfterAReboot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := labkit.New(t, 1, nil)
		h := New(Config{}).holding("run1", []byte("{}"), func(_ context.Context, host string) (transport.Conn, error) {
			return target.Conns[host], nil
		})
		_, err := h.step(t.Context(), "take", "pve1")
		require.NoError(t, err)

		target.Lab.Machine("pve1").Reboot()
		target.Eventually("pve1", `[ "$(systemctl is-system-running)" = stopping ] && [ ! -e /run/lock/pxrun ]`)
		require.Error(t, h.renew(t.Context(), "pve1"))
		require.NoError(t, h.lost())

		target.Eventually("pve1", "systemctl is-system-running")
		require.NoError(t, h.renew(t.Context(), "pve1"))
	})
}
