package updates_test

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/behind"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "rewrite the expected files")

const (
	allCurrent  = engine.ExitDone
	someBehind  = engine.ExitChanges
	someUnknown = engine.ExitUnreachable
)

func expect(t *testing.T, name, got string) {
	t.Helper()
	file := filepath.Join("testdata", name+".golden")
	if *update {
		require.NoError(t, os.WriteFile(file, []byte(got), 0o644))
	}
	want, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, string(want), got, "if the change is intended, run: make expected")
	for line := range strings.Lines(got) {
		require.LessOrEqual(t, len([]rune(strings.TrimSuffix(line, "\n"))), 80, line)
	}
}

// mixedSite has a machine of each kind. refreshMixedSite completes it.
func mixedSite(l *layout) {
	l.cluster("prod", "pve1", "pve2")
	l.debian("pve1", ct(200, "dns"))
	l.debian("pve1", ct(201, "web"), "libc")
	l.debian("pve2", guest.Spec{ID: 202, Name: "mail"}, "libc")
	l.debian("pve2", ct(203, "wiki"))
	l.debian("pve2", ct(204, "a-container-with-a-very-long-name.example.org"))
	l.bare("pve1", guest.Spec{ID: 205, Name: "firewall", Running: true})
	l.bare("pve1", guest.Spec{ID: 206, Name: "spare"})
	l.bare("pve2", guest.Spec{ID: 207, Name: "debian", Template: true})
	l.host("backup", "libc")
}

func (s *site) refreshMixedSite() {
	s.refresh("in200", "in201", "in202", "in203", "in204", "backup")
	s.ageLists("in201", 40)
	s.ageLists("in203", 9)
	s.shell("in204", "touch /run/reboot-required")
}

func TestEachMachineHasARowAndThoseBehindComeFirst(t *testing.T) {
	onLab(t, mixedSite, func(t *testing.T, s *site) {
		s.refreshMixedSite()
		got := s.updates(someBehind)
		require.Equal(t, []string{
			"201 behind", "202 behind", "backup behind", "204 behind", "203 unknown", "205 unknown",
			"pve1 current", "pve2 current", "200 current", "206 stopped", "207 template",
		}, got.states())
		for row, system := range map[string]string{"201": "in201", "202": "in202", "backup": "backup"} {
			var names []string
			for line := range strings.Lines(s.shell(system, "apt list --upgradable")) {
				if name, _, found := strings.Cut(line, "/"); found {
					names = append(names, name)
				}
			}
			require.ElementsMatch(t, names, got.of(row).Updates.Packages, row)
		}
		require.NotEmpty(t, got.of("201").Updates.Incomplete)
		require.Empty(t, got.of("202").Updates.Incomplete)
		require.True(t, got.of("204").Reboot.Due)
		require.Nil(t, got.of("205").Updates)
		expect(t, "mixed", s.run(someBehind, "status", "--updates"))
		expect(t, "mixed-verbose", s.run(someBehind, "status", "--updates", "-v"))
	})
}

func TestTheReportWritesNothing(t *testing.T) {
	onLab(t, mixedSite, func(t *testing.T, s *site) {
		s.refreshMixedSite()
		machines := []string{"pve1", "in201", "in202", "backup"}
		listFiles := func() (all []string) {
			for _, name := range machines {
				all = append(all, s.shell(name, `find /var/lib/apt /var/cache /var/lib/dpkg /tmp -exec stat -c '%n %s %Y' {} +; ls /var/lib /run`))
			}
			return all
		}
		before := listFiles()
		// The lab's apt has no cache, so the test also checks the options with which the real one leaves its cache alone.
		var calls, cached atomic.Int32
		for _, name := range machines {
			s.lab.Machine(name).BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
				if slices.Contains([]string{"apt", "apt-get", "apt-cache", "apt-mark"}, filepath.Base(p.Argv[0])) {
					calls.Add(1)
					if !slices.Contains(p.Argv, "Dir::Cache::pkgcache=") {
						cached.Add(1)
					}
				}
				return 0, false
			})
		}
		s.updates(someBehind)
		require.GreaterOrEqual(t, int(calls.Load()), len(machines))
		require.Zero(t, cached.Load())
		require.Equal(t, before, listFiles())
		require.NoDirExists(t, filepath.Join(s.home, ".local"))
	})
}

func TestOnlyTheFlagEntersGuests(t *testing.T) {
	onLab(t, mixedSite, func(t *testing.T, s *site) {
		var entries atomic.Int32
		for _, node := range []string{"pve1", "pve2"} {
			s.onEntry(node, func(context.Context, string) { entries.Add(1) })
		}
		for _, flag := range []string{"--json", "--prometheus", "--failures"} {
			s.run(engine.ExitDone, "status", flag)
		}
		require.Zero(t, entries.Load())
		s.refreshMixedSite()
		s.updates(someBehind)
		require.EqualValues(t, 6, entries.Load(), "each running guest costs one command")
	})
}

func TestAMachineThatCannotBeReadIsUnknown(t *testing.T) {
	describe := func(l *layout) {
		l.cluster("prod", "pve1", "pve2", "pve3")
		l.debian("pve1", ct(200, "healthy"))
		l.debian("pve1", guest.Spec{ID: 201, Name: "hung-agent"})
		l.debian("pve1", ct(202, "hung-program"))
		l.debian("pve1", ct(203, "locked"))
		l.debian("pve1", guest.Spec{ID: 204, Name: "paused"})
		l.debian("pve1", ct(205, "no-lists"))
		l.debian("pve1", ct(206, "other-system"))
		l.bare("pve1", guest.Spec{ID: 207, Type: "lxc", Name: "no-shell", Running: true})
		l.bare("pve1", guest.Spec{ID: 208, Name: "no-agent", Running: true})
		l.debian("pve1", ct(209, "broken-apt"))
		l.debian("pve1", guest.Spec{ID: 211, Name: "forbidden"})
		l.debian("pve3", ct(210, "on-dead-node"))
		l.host("backup")
	}
	onLab(t, describe, func(t *testing.T, s *site) {
		s.refresh("in200", "in201", "in202", "in203", "in204", "in205", "in206", "in209", "in210", "backup")
		s.fault(lab.Fault{Kind: "guest-agent-silent", Target: "pve1", Value: "201"})
		s.onEntry("pve1", func(ctx context.Context, id string) {
			if id == "202" {
				<-ctx.Done()
			}
		})
		s.shell("pve1", "pct set 203 --lock backup")
		s.fault(lab.Fault{Kind: "guest-io-error", Target: "pve1", Value: "204"})
		s.shell("in205", "rm -rf /var/lib/apt/lists/*")
		s.shell("in206", "rm /etc/debian_version")
		s.fault(lab.Fault{Kind: "fail", Target: "in209", Match: "^apt", Every: true, Value: "100:E: The package lists could not be parsed"})
		const forbidden = "255:Agent error: The command guest-exec has been disabled for this instance"
		s.fault(lab.Fault{Kind: "fail", Target: "pve1", Match: "^qm guest exec 211 ", Every: true, Value: forbidden})
		s.fault(lab.Fault{Kind: "power-off", Target: "pve3"})
		s.fault(lab.Fault{Kind: "power-off", Target: "backup"})
		require.NoError(t, wait.Sleep(t.Context(), 30*time.Second)) // pvestatd reports the pause

		began := time.Now()
		got := s.updates(someUnknown, "--timeout", "20s")
		require.Less(t, time.Since(began), time.Minute)
		require.Len(t, got, 16)
		for _, m := range got {
			isHealthy := slices.Contains([]string{"pve1", "pve2", "200"}, key(m))
			require.Equal(t, map[bool]behind.State{true: behind.Current, false: behind.Unknown}[isHealthy], m.State, m)
			require.Equal(t, isHealthy, m.Reason == "", m)
		}
		expect(t, "unknown", s.run(someUnknown, "status", "--updates", "--timeout", "20s"))
	})
}

func TestAMachineThatLacksTheListOfARepositoryIsNeverCurrent(t *testing.T) {
	const repository = "https://packages.example.org/paid"
	describe := func(l *layout) {
		l.cluster("prod", "pve1")
		l.debian("pve1", ct(200, "web"), "libc")
		l.host("backup")
	}
	onLab(t, describe, func(t *testing.T, s *site) {
		for _, name := range []string{"pve1", "in200", "backup"} {
			s.lab.Machine(name).SetAptFaults(machine.AptFaults{Unauthorized: []string{repository}})
			s.shell(name, "echo 'deb "+repository+" trixie main' >/etc/apt/sources.list.d/paid.list; ! apt-get -qq update")
			s.ageLists(name, 1)
		}
		got := s.updates(someBehind)
		require.Equal(t, []string{"200 behind", "pve1 unknown", "backup unknown"}, got.states())
		for _, m := range got {
			require.Contains(t, m.Updates.Incomplete, repository, m)
		}
		expect(t, "repository", s.run(someBehind, "status", "--updates"))
		for _, name := range []string{"pve1", "backup"} {
			s.lab.Machine(name).SetAptFaults(machine.AptFaults{})
			s.refresh(name)
		}
		require.Equal(t, []string{"200 behind", "pve1 current", "backup current"}, s.updates(someBehind).states())
	})
}

func TestAGuestIsBehindUntilItsOutdatedServicesRestart(t *testing.T) {
	describe := func(l *layout) {
		l.cluster("prod", "pve1")
		l.debian("pve1", ct(200, "web"), "libc")
	}
	onLab(t, describe, func(t *testing.T, s *site) {
		s.shell("in200", `printf '[Service]\nExecStart=/usr/bin/sleep infinity\n' >/etc/systemd/system/shop.service; systemctl daemon-reload; systemctl start shop`)
		summary := s.run(engine.ExitDone, "apply", "--auto-approve", "guest_upgrade", "--arg", "guests=[200]")
		outdated := s.updates(someBehind).of("200").Reboot.Outdated
		require.Contains(t, outdated, "shop")
		require.Contains(t, strings.Join(strings.Fields(summary), " "), "("+humanize.Few(outdated, 8)+")")
		s.ageLists("in200", 1)
		expect(t, "outdated", s.run(someBehind, "status", "--updates"))
		s.shell("pve1", "pct reboot 200")
		s.updates(allCurrent)
	})
}

func TestGuestsThatCannotBeListedAreUnknown(t *testing.T) {
	describe := func(l *layout) {
		l.cluster("prod", "pve1", "pve2")
		l.debian("pve1", ct(200, "web"))
	}
	onLab(t, describe, func(t *testing.T, s *site) {
		s.refresh("in200")
		s.updates(allCurrent)
		s.fault(lab.Fault{Kind: "power-off", Target: "pve2"})
		require.NoError(t, wait.Sleep(t.Context(), time.Minute))
		require.Equal(t, []string{"pve2 unknown", "guests unknown", "pve1 current", "200 current"}, s.updates(someUnknown).states(), "without quorum")
		s.fault(lab.Fault{Kind: "power-off", Target: "pve1"})
		require.Equal(t, []string{"pve1 unknown", "pve2 unknown", "guests unknown"}, s.updates(someUnknown).states())
	})
}

func TestANodeThatTheSiteLacksIsUnknownWithItsGuests(t *testing.T) {
	describe := func(l *layout) {
		l.cluster("prod", "pve1", "pve2")
		l.debian("pve2", ct(200, "web"))
		l.hcl = fmt.Sprintf("cluster \"prod\" {\n node \"pve1\" { address = %q }\n}\n", l.spec.Hosts[0].Address)
	}
	onLab(t, describe, func(t *testing.T, s *site) {
		require.Equal(t, []string{"pve2 unknown", "200 unknown", "pve1 current"}, s.updates(someUnknown).states())
	})
}

func TestAllClustersAreReadUnlessSomeAreSelected(t *testing.T) {
	describe := func(l *layout) {
		l.cluster("prod", "pve1")
		l.debian("pve1", ct(200, "web"))
		l.cluster("test", "try1")
		l.debian("try1", ct(300, "web"), "libc")
		l.host("backup")
	}
	onLab(t, describe, func(t *testing.T, s *site) {
		s.refresh("in200", "in300", "backup")
		require.Equal(t, []string{"300 behind", "pve1 current", "200 current", "try1 current", "backup current"}, s.updates(someBehind).states())
		require.Equal(t, []string{"pve1 current", "200 current"}, s.updates(allCurrent, "--cluster", "prod").states())
		s.run(engine.ExitInvalid, "status", "--updates", "--cluster", "stage")
		expect(t, "clusters", s.run(someBehind, "status", "--updates"))
	})
}

func TestASiteNeedsNoCluster(t *testing.T) {
	onLab(t, func(l *layout) { l.host("backup", "libc") }, func(t *testing.T, s *site) {
		s.refresh("backup")
		require.Equal(t, []string{"backup behind"}, s.updates(someBehind).states())
		s.run(engine.ExitInvalid, "status", "--updates", "--cluster", "prod")
		s.run(engine.ExitInvalid, "status", "--updates", "--watch")

		// In a folder of sites, a broken one does not hide the others.
		require.NoError(t, os.Mkdir(filepath.Join(s.home, "site", "ann"), 0o700))
		require.NoError(t, os.Rename(filepath.Join(s.home, "site", "site.hcl"), filepath.Join(s.home, "site", "ann", "site.hcl")))
		s.write("site/bob/site.hcl", "cluster {")
		require.Equal(t, "ann", s.updates(engine.ExitFailed).of("backup").Site)
	})
}

func TestANodeIsPatchedUntilItsUpgradeIsRolledBack(t *testing.T) {
	describe := func(l *layout) {
		l.cluster("prod", "pve1")
		l.spec.Hosts[0].Updates = []string{"libc"}
	}
	onLab(t, describe, func(t *testing.T, s *site) {
		s.refresh("pve1")
		require.Zero(t, s.updates(someBehind).of("pve1").Patched)
		began := time.Now()
		s.run(engine.ExitDone, "apply", "--auto-approve", "rolling_upgrade")
		require.WithinRange(t, s.updates(allCurrent).of("pve1").Patched, began, time.Now())
		s.run(engine.ExitDone, "apply", "--auto-approve", "rollback")
		require.Zero(t, s.updates(allCurrent).of("pve1").Patched)
	})
}

func TestPatchingLeavesItsDateInTheMachine(t *testing.T) {
	describe := func(l *layout) {
		l.cluster("prod", "pve1")
		l.debian("pve1", ct(200, "web"), "libc")
		l.host("backup", "libc")
	}
	onLab(t, describe, func(t *testing.T, s *site) {
		s.refresh("in200", "backup")
		for row, command := range map[string]string{"200": "guest_upgrade --arg guests=[200]", "backup": "host_upgrade"} {
			require.Zero(t, s.updates(someBehind).of(row).Patched, row)
			began := time.Now().Truncate(time.Second)
			s.run(engine.ExitDone, strings.Fields("apply --auto-approve "+command)...)
			s.shell("pve1", "touch /run/reboot-required") // It keeps the exit code the same in each order.
			after := s.updates(someBehind).of(row)
			require.Empty(t, after.Updates.Packages, row)
			require.WithinRange(t, after.Patched, began, time.Now(), row)
		}
	})
}

// One connection has only four sessions, and a guest's time must not pass while it waits for one.
func TestSixteenGuestsAreReadAtOnceOnOneNode(t *testing.T) {
	const guests = 40
	describe := func(l *layout) {
		l.cluster("prod", "pve1")
		for i := range guests {
			l.debian("pve1", ct(200+i, ""))
		}
	}
	onLab(t, describe, func(t *testing.T, s *site) {
		for i := range guests {
			s.refresh(fmt.Sprint("in", 200+i))
		}
		var mu sync.Mutex
		now, most := 0, 0
		count := func(change int) {
			mu.Lock()
			defer mu.Unlock()
			now += change
			most = max(most, now)
		}
		s.onEntry("pve1", func(ctx context.Context, _ string) {
			count(1)
			wait.Sleep(ctx, 40*time.Second)
			count(-1)
		})
		require.Len(t, s.updates(allCurrent), 1+guests)
		require.Equal(t, 16, most)
	})
}

func TestALostNodeIsNotAwaitedForEachGuest(t *testing.T) {
	const guests = 80
	describe := func(l *layout) {
		l.cluster("prod", "pve1")
		for i := range guests {
			l.bare("pve1", guest.Spec{ID: 200 + i, Running: true})
		}
	}
	onLab(t, describe, func(t *testing.T, s *site) {
		var once sync.Once
		s.onEntry("pve1", func(context.Context, string) {
			once.Do(func() { s.controller.Processes.Go(func() { s.fault(lab.Fault{Kind: "power-off", Target: "pve1"}) }) })
		})
		began := time.Now()
		require.Len(t, s.updates(someUnknown), 1+guests)
		require.Less(t, time.Since(began), 3*behind.DefaultLimit)
	})
}
