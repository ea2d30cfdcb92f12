package kinds_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

// objects are tasks for n objects: groups, users, pools and ACL entries in equal parts.
func objects(n int) string {
	var tasks strings.Builder
	for i := range n / 4 {
		fmt.Fprintf(&tasks, `
task "user_group" "g%[1]d" { comment = "team %[1]d" }
task "user" "u%[1]d" {
  id     = "u%[1]d@pve"
  groups = ["g%[1]d"]
}
task "pool" "p%[1]d" {}
task "acl" "a%[1]d" {
  path   = "/pool/p%[1]d"
  roles  = ["PVEVMUser"]
  groups = ["g%[1]d"]
}`, i)
	}
	return tasks.String()
}

func TestAnObjectCostsThreeCallsAndNoPerlProgram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n, lists = 40, 10
		s := newSite(t, 0)
		defer s.close()
		s.declare(objects(n))
		s.lab.ResetCosts()
		s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
		require.LessOrEqual(t, s.lab.APIRequests(), 3*n+lists)
		require.Equal(t, map[string]int{"perl": 2}, s.lab.PerlStarts(), "the ticket, and one check of the whole plan")

		s.lab.ResetCosts()
		s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir)
		require.LessOrEqual(t, s.lab.APIRequests(), lists)
		require.Equal(t, map[string]int{"perl": 1}, s.lab.PerlStarts(), "only the ticket")
	})
}

// BenchmarkObjects runs in real time on a lab that charges for calls what a node does. The memory includes the lab's.
// The targets for a plan on real programs are 3 s with 200 objects, and 100 MiB with 2,000.
func BenchmarkObjects(b *testing.B) {
	for _, n := range []int{200, 2000} {
		b.Run(fmt.Sprint("plan-", n), func(b *testing.B) {
			s := newSite(b, 1)
			defer s.close()
			s.declare(objects(n))
			for b.Loop() {
				s.expect(engine.ExitChanges, "plan", "site", "--detailed-exitcode", "-i", s.dir)
			}
			var m runtime.MemStats
			runtime.ReadMemStats(&m)
			b.ReportMetric(float64(m.Sys)/(1<<20), "MiB")
		})
	}
	b.Run("create-200", func(b *testing.B) {
		for b.Loop() {
			b.StopTimer()
			s := newSite(b, 1)
			s.declare(objects(200))
			b.StartTimer()
			s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
			s.close()
		}
	})
}
