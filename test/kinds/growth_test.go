//go:build unix

package kinds_test

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// growing are the arguments of the task for object number N.
var growing = map[string]string{
	"user": `id = "u${N}@pve"`,
	"acl": `path = "/vms/${1000 + N}"
		roles = ["PVEAuditor"]
		users = ["ann@pve"]
		allow_missing = ["/vms/${1000 + N}"]`,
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

// grow goes through the phases for n objects, in one task or in one each. Guests are not removed.
func grow(s *site, kind string, n int, oneTask bool, run func(phase string, args ...string)) {
	s.shell("mkdir -p /var/lib/vz/template/cache; echo x >/var/lib/vz/template/cache/debian.tar.zst; pveum user add ann@pve")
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
	apply := []string{"apply", "site", "--auto-approve", "-i", s.dir}
	declare(growing[kind])
	run("apply", apply...)
	run("again", apply...)
	run("import", "import", "root@192.0.2.11", "--guests", "--identity", s.key(), "-o", s.t.TempDir())
	if kind == "user" || kind == "acl" {
		declare(growing[kind] + "\nensure = \"absent\"")
		run("remove", apply...)
	}
}

func TestAllocationsGrowWithTheWork(t *testing.T) {
	mallocs := func() float64 {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return float64(m.Mallocs)
	}
	for _, kind := range []string{"user", "acl"} {
		allocated := func(n int) map[string]float64 {
			all := map[string]float64{}
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, 0)
				defer s.close()
				grow(s, kind, n, true, func(phase string, args ...string) {
					if phase != "remove" { // it is too slow for a test
						before := mallocs()
						s.expect(0, args...)
						all[phase] = mallocs() - before
					}
				})
			})
			return all
		}
		few, many := allocated(100), allocated(500)
		for phase := range few {
			require.Less(t, many[phase]/few[phase], 6.0, "%s: %s", kind, phase)
		}
	}
}

func roomy(spec *lab.Spec, _ *lab.Formed) {
	for i := range spec.Hosts {
		spec.Hosts[i].MemoryMiB = 1 << 20
	}
}

// runLabelled runs a command line so that a profile tells pxrun's goroutines from those of the lab.
func runLabelled(s *site, label string, args []string) {
	pprof.Do(s.t.Context(), pprof.Labels("pxrun", label), func(labelled context.Context) {
		var out testkit.Transcript
		streams := s.streams(&out)
		streams.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			pprof.SetGoroutineLabels(context.Background())
			defer pprof.SetGoroutineLabels(labelled)
			return s.dial(ctx, network, address)
		}
		code := cli.Main(args, streams)
		require.Zero(s.t, code, &out)
	})
}

// cpuOf returns the seconds of CPU in each phase: of the process, which includes the lab, and of pxrun's goroutines. The
// latter are sampled, and lack the garbage collector's own goroutines. Time is simulated.
func cpuOf(b *testing.B, kind string, n int, oneTask bool) (all, own map[string]float64) {
	cpu := func() float64 {
		var u syscall.Rusage
		require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
		return time.Duration(u.Utime.Nano() + u.Stime.Nano()).Seconds()
	}
	all, own = map[string]float64{}, map[string]float64{}
	simulated := testing.InternalTest{Name: b.Name(), F: func(t *testing.T) { // synctest takes no benchmark
		synctest.Test(t, func(t *testing.T) {
			s := newSiteWith(t, 0, 3, roomy)
			defer s.close()
			grow(s, kind, n, oneTask, func(phase string, args ...string) {
				runtime.GC()
				before := cpu()
				runLabelled(s, phase, args)
				all[phase] = cpu() - before
			})
		})
	}}
	profile, err := os.Create(filepath.Join(b.ArtifactDir(), fmt.Sprint(n, ".prof")))
	require.NoError(b, err)
	require.NoError(b, pprof.StartCPUProfile(profile))
	passed := testing.RunTests(func(string, string) (bool, error) { return true, nil }, []testing.InternalTest{simulated})
	pprof.StopCPUProfile()
	require.NoError(b, profile.Close())
	require.True(b, passed)
	tags, err := exec.CommandContext(b.Context(), "go", "tool", "pprof", "-tags", "-unit=ms", profile.Name()).Output()
	require.NoError(b, err)
	for _, m := range regexp.MustCompile(`([\d.]+)ms \(.*\): (\w+)`).FindAllStringSubmatch(string(tags), -1) {
		ms, err := strconv.ParseFloat(m[1], 64)
		require.NoError(b, err)
		own[m[2]] = ms / 1000
	}
	require.NotEmpty(b, own, "%s", tags)
	return all, own
}

// BenchmarkGrowth reports how many times the CPU of 500 objects those of 5,000 cost; with -short, of 50 and 500. It does so
// for pxrun alone, and with the lab, which reads and writes user.cfg and the list of guests whole, as a real node does.
// The target for pxrun alone is 12 times.
func BenchmarkGrowth(b *testing.B) {
	n := map[bool]int{true: 50, false: 500}[testing.Short()]
	for _, kind := range []string{"user", "acl", "vm", "container"} {
		for _, form := range []string{"for_each", "tasks"} {
			b.Run(kind+"/"+form, func(b *testing.B) {
				for b.Loop() {
					few, ownFew := cpuOf(b, kind, n, form == "for_each")
					many, ownMany := cpuOf(b, kind, 10*n, form == "for_each")
					for _, phase := range slices.Sorted(maps.Keys(few)) {
						b.Logf("%s: %.2f s, then %.2f s; with the lab %.2f s, then %.2f s",
							phase, ownFew[phase], ownMany[phase], few[phase], many[phase])
						b.ReportMetric(ownMany[phase]/ownFew[phase], "×-"+phase)
						b.ReportMetric(many[phase]/few[phase], "×-"+phase+"-with-lab")
					}
				}
			})
		}
	}
}
