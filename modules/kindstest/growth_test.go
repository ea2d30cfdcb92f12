//go:build unix

package kindstest_test

import (
	"fmt"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// growing are the arguments of the task for object number N.
var growing = map[string]string{
	"user": `id = "u${N}@pve"`,
	"vm": `id = 1000 + N
		name = "g${N}"
		memory = 16
		disk "scsi0" {
			storage = "local-lvm"
			size = "4M"
		}`,
	"container": `id = 1000 + N
		name = "g${N}"
		memory = 16
		image = "local:vztmpl/debian.tar.zst"
		rootfs {
			storage = "local-lvm"
			size = "4M"
		}`,
}

var phases = []string{"apply", "again", "import", "remove"}

// costs are what a meter counts in each of the phases for n objects, in one task or in one each. The lab is included.
// Only a benchmark removes them, and only users.
func costs(s *site, kind string, n int, oneTask bool, meter func() float64) (all []float64) {
	s.shell("mkdir -p /var/lib/vz/template/cache; echo x >/var/lib/vz/template/cache/debian.tar.zst")
	declare := func(args string) {
		var tasks, items strings.Builder
		for i := range n {
			fmt.Fprintf(&tasks, "task %q \"t%d\" {\n%s\n}\n", kind, i, strings.ReplaceAll(args, "N", fmt.Sprint(i)))
			fmt.Fprintf(&items, "k%d = %[1]d, ", i)
		}
		if s.declare(tasks.String()); oneTask {
			s.declare(fmt.Sprintf("task %q \"t\" {\nfor_each = { %s }\n%s\n}", kind, &items, strings.ReplaceAll(args, "N", "each.value")))
		}
	}
	measure := func(args ...string) {
		before := meter()
		s.expect(0, args...)
		all = append(all, meter()-before)
	}
	apply := []string{"apply", "site", "--auto-approve", "-i", s.dir}
	declare(growing[kind])
	measure(apply...)
	measure(apply...)
	measure("import", "root@192.0.2.11", "--guests", "--identity", s.key(), "-o", s.t.TempDir())
	if _, benchmark := s.t.(*testing.B); benchmark && kind == "user" {
		declare(growing[kind] + "\nensure = \"absent\"")
		measure(apply...)
	}
	return all
}

func TestAllocationsGrowWithTheUsers(t *testing.T) {
	allocated := func(n int) (all []float64) {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 0)
			defer s.close()
			all = costs(s, "user", n, true, func() float64 {
				var m runtime.MemStats
				runtime.ReadMemStats(&m)
				return float64(m.Mallocs)
			})
		})
		return all
	}
	few, many := allocated(100), allocated(500)
	for i, phase := range phases[:len(few)] {
		require.Less(t, many[i]/few[i], 6.0, phase)
	}
}

func roomy(spec *lab.Spec, _ *lab.Formed) {
	for i := range spec.Hosts {
		spec.Hosts[i].MemoryMiB = 1 << 20
	}
}

// BenchmarkGrowth reports how many times the CPU of 500 objects those of 5,000 cost; with -short, of 50 and 500.
func BenchmarkGrowth(b *testing.B) {
	cpu := func() float64 {
		var u syscall.Rusage
		require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
		return time.Duration(u.Utime.Nano() + u.Stime.Nano()).Seconds()
	}
	n := map[bool]int{true: 50, false: 500}[testing.Short()]
	for _, kind := range []string{"user", "vm", "container"} {
		for _, form := range []string{"for_each", "tasks"} {
			b.Run(kind+"/"+form, func(b *testing.B) {
				measure := func(n int) []float64 {
					s := newSiteWith(b, 200, 3, roomy)
					defer s.close()
					return costs(s, kind, n, form == "for_each", cpu)
				}
				for b.Loop() {
					few, many := measure(n), measure(10*n)
					b.Logf("seconds of CPU in %s: %.2f, then %.2f", phases[:len(few)], few, many)
					for i, phase := range phases[:len(few)] {
						b.ReportMetric(many[i]/few[i], "×-"+phase)
					}
				}
			})
		}
	}
}
