package patch_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/patch"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

// system is a Debian machine of the lab with updates of libc6 and base-files, and the services shop and exports.
type system struct {
	t   *testing.T
	lab *lab.Lab
}

func onLab(t *testing.T, test func(t *testing.T, s system)) {
	synctest.Test(t, func(t *testing.T) {
		l, err := lab.New(lab.Spec{Seed: 1, Hosts: []lab.HostSpec{{Name: "db", Address: "192.0.2.20", Updates: []string{"libc"}}}})
		require.NoError(t, err)
		t.Cleanup(l.Close)
		s := system{t, l}
		s.sh(`cd /etc/systemd/system
printf '[Service]\nExecStart=/usr/bin/sleep infinity\nRestart=always\nRestartSec=5\n[Install]\nWantedBy=multi-user.target\n' >shop.service
printf '[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n[Install]\nWantedBy=multi-user.target\n' >exports.service
systemctl daemon-reload && systemctl enable --now shop exports`)
		s.pass(time.Hour)
		test(t, s)
	})
}

func (s system) run(c transport.Command) transport.Result {
	var out, errs bytes.Buffer
	code := s.lab.Machine("db").Exec(s.t.Context(), machine.Proc{Argv: c.Argv, Dir: "/", Stdin: strings.NewReader(""), Stdout: &out, Stderr: &errs})
	return transport.Result{Exit: code, Stdout: out.Bytes(), Stderr: errs.Bytes()}
}

func (s system) sh(script string) string {
	s.t.Helper()
	r := s.run(transport.Command{Argv: []string{"sh", "-c", script}})
	require.Zero(s.t, r.Exit, "%s", r.Stderr)
	return string(r.Stdout)
}

func (s system) pass(d time.Duration) {
	require.NoError(s.t, s.lab.Machine("db").Sleep(s.t.Context(), d))
}

func (s system) fault(f lab.Fault) int {
	s.t.Helper()
	f.Target = "db"
	id, err := s.lab.AddFault(f)
	require.NoError(s.t, err)
	return id
}

func (s system) refresh() patch.State {
	s.t.Helper()
	r := s.run(patch.Refresh("RUN"))
	state, err := patch.ParseState(r, "RUN")
	require.NoError(s.t, err)
	require.Empty(s.t, string(r.Stderr))
	return state
}

func (s system) install(token string) (job patch.Installation) {
	s.t.Helper()
	require.NoError(s.t, patch.ParseDownload(s.run(patch.Download())))
	require.NoError(s.t, patch.ParseStep(s.run(patch.Start(token))))
	for range 100 {
		var err error
		job, err = patch.ParseInstallation(s.run(patch.Poll()))
		require.NoError(s.t, err)
		if job.Ended {
			break
		}
	}
	require.True(s.t, job.Ended)
	return job
}

// watch returns the verdict after at most 90 seconds, and the time that it has taken.
func (s system) watch() (took time.Duration, _ error) {
	var w patch.Watch
	for ; ; took += 5 * time.Second {
		o, err := patch.ParseObservation(s.run(patch.Observe()))
		require.NoError(s.t, err)
		if err = w.Judge(o, time.Unix(0, 0).Add(took)); err == nil || took >= 90*time.Second && !errors.Is(err, patch.ErrSettling) {
			return took, err
		}
		s.pass(5 * time.Second)
	}
}

func TestAMachineIsPatched(t *testing.T) {
	onLab(t, func(t *testing.T, s system) {
		s.sh("echo >/var/cache/apt/archives/own_1_all.deb")
		state := s.refresh()
		require.True(t, state.Current)
		require.Equal(t, []string{"base-files", "libc6"}, patch.Names(state.Updates))
		require.Len(t, lists.Filter(state.Updates, func(p patch.Package) bool { return p.Security }), 1)
		require.Zero(t, state.Restarts)

		job := s.install("1")
		require.NoError(t, job.Failure)
		require.Contains(t, job.Packages, patch.Package{Name: "libc6", From: "2.41-12", To: "2.41-12+deb13u1"})
		require.Contains(t, job.Outdated, "shop")
		require.NotContains(t, job.Outdated, "sh", "that is the poll")
		require.False(t, job.OutdatedUnknown || job.NeedsReboot)
		took, err := s.watch()
		require.NoError(t, err)
		require.Zero(t, took, "no service has changed")

		require.NoError(t, patch.ParseStep(s.run(patch.Finish("RUN", true))))
		require.Equal(t, "own_1_all.deb\n", s.sh("ls /var/cache/apt/archives | grep deb"))
		state, err = patch.ParseStatus(s.run(patch.Status()))
		require.NoError(t, err)
		require.False(t, state.NeedsInstallation())
		require.NoError(t, state.Shortfall())
		require.WithinDuration(t, s.lab.Machine("db").Now(), state.PatchedAt, time.Minute)
	})
}

func TestTheVerdictOnTheLabsServices(t *testing.T) {
	for name, c := range map[string]struct {
		kind, value     string
		healthy, broken bool
	}{
		"restarted by the update": {kind: "service-restart", value: "shop", healthy: true},
		"one crash":               {kind: "daemon-crash", value: "shop", healthy: true},
		"a crash loop":            {kind: "service-loop", value: "shop", broken: true},
		"a slower crash loop":     {kind: "service-loop", value: "shop:12s", broken: true},
		"a start of a minute":     {kind: "service-slow", value: "shop:1m", healthy: true},
		"a start of five minutes": {kind: "service-slow", value: "shop:5m"},
		"exited, and now failed":  {kind: "service-broken", value: "exports", broken: true},
		"renamed":                 {kind: "service-renamed", value: "shop:store", healthy: true},
	} {
		t.Run(name, func(t *testing.T) {
			onLab(t, func(t *testing.T, s system) {
				s.fault(lab.Fault{Kind: "daemon-crash", Value: "shop"})
				s.pass(time.Hour)
				require.Equal(t, "1\n", s.sh("systemctl show -P NRestarts shop"))
				s.fault(lab.Fault{Kind: c.kind, Value: c.value, Package: "libc6"})
				s.refresh()
				require.NoError(t, s.install("1").Failure)
				took, err := s.watch()
				require.Equal(t, c.healthy, err == nil, err)
				require.Equal(t, c.broken, errors.Is(err, patch.ErrBroken), err)
				require.GreaterOrEqual(t, took, patch.Settling)
			})
		})
	}
}

func TestUpdatesThatAreNotInstalledHaveTheirReason(t *testing.T) {
	onLab(t, func(t *testing.T, s system) {
		s.fault(lab.Fault{Kind: "apt-hold", Value: "libc6"})
		s.fault(lab.Fault{Kind: "apt-phased", Value: "base-files"})
		require.NoError(t, s.refresh().Shortfall())
		s.fault(lab.Fault{Kind: "apt-removes", Value: "cron"})
		state := s.refresh()
		require.Empty(t, state.Updates)
		require.Equal(t, []patch.Package{{Name: "libc6", From: "2.41-12", To: "2.41-12+deb13u1", Security: true}}, state.Held)
		require.Equal(t, []string{"base-files"}, patch.Names(state.Phased))
		require.Equal(t, []string{"sudo"}, patch.Names(state.KeptBack))
		require.Equal(t, patch.KeptBack, patch.ReasonOf(state.Shortfall()))
	})
}

func TestAFailedRefreshLeavesTheListsOld(t *testing.T) {
	for kind, reason := range map[string]patch.Reason{"apt-away": patch.DeadRepository, "apt-lists-lock": patch.Locked} {
		onLab(t, func(t *testing.T, s system) {
			s.fault(lab.Fault{Kind: kind})
			state, err := patch.ParseState(s.run(patch.Refresh("RUN")), "RUN")
			require.Equal(t, reason, patch.ReasonOf(err), err)
			require.False(t, state.Current)
			require.Error(t, state.Shortfall())
			require.Positive(t, state.ListAge)
		})
	}
}

func TestFailuresBeforeTheInstallationAreObstacles(t *testing.T) {
	onLab(t, func(t *testing.T, s system) {
		s.refresh()
		id := s.fault(lab.Fault{Kind: "apt-away"})
		require.Equal(t, patch.DownloadFailed, patch.ReasonOf(patch.ParseDownload(s.run(patch.Download()))))
		require.NoError(t, s.lab.ClearFault(id))
		s.fault(lab.Fault{Kind: "disk-full"})
		require.Equal(t, patch.DiskFull, patch.ReasonOf(patch.ParseDownload(s.run(patch.Download()))))
		require.Equal(t, patch.DiskFull, patch.ReasonOf(patch.ParseStep(s.run(patch.Start("1")))))
	})
}

func TestOnlyThePackageDatabaseShowsAChange(t *testing.T) {
	onLab(t, func(t *testing.T, s system) {
		s.refresh()
		s.fault(lab.Fault{Kind: "apt-no-space", Value: "libc6"})
		id := s.fault(lab.Fault{Kind: "apt-no-space", Value: "base-files"})
		job := s.install("1")
		require.Equal(t, patch.DiskFull, patch.ReasonOf(job.Failure), job.Failure)
		require.False(t, job.Changed)

		require.NoError(t, s.lab.ClearFault(id))
		require.False(t, s.install("1").Changed, "the same token starts nothing")
		job = s.install("2")
		require.ErrorIs(t, job.Failure, patch.ErrBroken)
		require.Equal(t, []string{"base-files"}, job.Unfinished)
	})
}

func TestABrokenScriptFailsUntilItsVersionIsReplaced(t *testing.T) {
	onLab(t, func(t *testing.T, s system) {
		s.fault(lab.Fault{Kind: "apt-broken", Package: "libc6=2.41-12+deb13u1"})
		s.refresh()
		require.ErrorIs(t, s.install("1").Failure, patch.ErrBroken)
		_, err := s.watch()
		require.ErrorIs(t, err, patch.ErrBroken)

		require.NoError(t, s.lab.AddUpdates(nil, "libc6=2.41-12+deb13u2"))
		require.True(t, s.refresh().Begun)
		job := s.install("2")
		require.NoError(t, job.Failure)
		require.Contains(t, job.Packages, patch.Package{Name: "libc6", From: "2.41-12", To: "2.41-12+deb13u2"})
	})
}

func TestAnInterruptedDpkgIsRepaired(t *testing.T) {
	onLab(t, func(t *testing.T, s system) {
		s.fault(lab.Fault{Kind: "dpkg-interrupted", Value: "openssl"})
		require.Equal(t, []string{"openssl"}, s.refresh().Unfinished)
		require.NoError(t, s.install("1").Failure)
		require.Empty(t, s.sh("dpkg --audit"))
		require.Empty(t, s.refresh().Updates)
	})
}

func TestANewKernelNeedsOneReboot(t *testing.T) {
	onLab(t, func(t *testing.T, s system) {
		s.sh("systemctl disable shop")
		require.NoError(t, patch.ParseStep(s.run(patch.Begin())))
		s.sh("echo >/boot/vmlinuz-7.9.14-30-pve")
		require.True(t, s.refresh().NeedsReboot)
		s.lab.Machine("db").Shutdown(true)
		s.pass(time.Hour)
		require.NoError(t, patch.ParseStep(s.run(patch.Begin())))
		o, err := patch.ParseObservation(s.run(patch.Observe()))
		require.NoError(t, err)
		require.True(t, o.Rebooted)
		require.False(t, o.NeedsReboot)
		_, err = s.watch()
		require.NoError(t, err, "no boot starts shop")
	})
}
