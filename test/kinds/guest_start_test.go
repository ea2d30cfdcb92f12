package kinds_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAFailedStartAfterARebootEndsTheTaskWithItsCause(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		defer s.close()
		s.shell("qm create 200 --name app && qm start 200")
		s.declare(`task "vm" "app" {
			id      = 200
			options = { vcpus = 2 }
			restart = true
			allow   = ["cannot_start"]
		}`)
		began := time.Now()
		code, out := s.run("apply", "site", "--auto-approve", "-i", s.dir)
		require.NotZero(t, code)
		require.Contains(t, out, "maxcpus")
		require.Less(t, time.Since(began), time.Minute, "simulated time")
	})
}
