package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

func TestAWaitForHealthPollsItsFindingsAndEndsWithAFullReading(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labkit.New(t, 3, nil)
		tgt.Form()
		const outage = "systemctl stop pveproxy; (sleep 100; systemctl start pveproxy) >/dev/null 2>&1 &"
		polls, fullReadings := tgt.CountStarts("pve2", "systemctl"), tgt.CountStarts("pve3", "openssl")
		tgt.Must("pve1", outage)
		began := time.Now()
		_, err := tgt.Plan(healthModule(), `within = "10m"`)
		require.NoError(t, err)
		require.InDelta(t, 105, time.Since(began).Seconds(), 6)
		require.Less(t, fullReadings.Load(), polls.Load()/6)

		tgt.Must("pve1", outage)
		tgt.Must("pve2", "(sleep 99; echo '# edited' >>/etc/corosync/corosync.conf) >/dev/null 2>&1 &")
		_, err = tgt.Plan(healthModule(), `within = "2m"`)
		require.ErrorContains(t, err, "configuration:pve2")
	})
}
