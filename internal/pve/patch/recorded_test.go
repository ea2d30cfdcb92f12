package patch

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

func recordedAnswer(t *testing.T, name string) transport.Result {
	text, err := os.ReadFile(filepath.Join("testdata", name+".txt"))
	require.NoError(t, err)
	return transport.Result{Stdout: text}
}

func recordedState(t *testing.T, name string) State {
	s, err := ParseState(recordedAnswer(t, name), "RUN")
	require.NoError(t, err, name)
	return s
}

func recordedInstallation(t *testing.T, name string) Installation {
	job, err := ParseInstallation(recordedAnswer(t, name))
	require.NoError(t, err, name)
	return job
}

func TestRealApt3(t *testing.T) {
	update := func(name string) Package { return Package{Name: name, From: "1", To: "2"} }
	want := Pending{
		Updates: []Package{{Name: "libtool", To: "1"}, update("tool")}, Held: []Package{update("pinned"), update("plugin")},
		Phased: []Package{update("phased")}, KeptBack: []Package{update("agent")},
	}
	state := recordedState(t, "apt3/refresh")
	require.Equal(t, want, state.Pending)
	require.Nil(t, state.Hazard)
	a, err := parseAnswer(recordedAnswer(t, "apt3/refresh"), true)
	require.NoError(t, err)
	require.Equal(t, demand{files: (50 + 300) << 10}, aptDemand(a, want.Updates))

	job := recordedInstallation(t, "apt3/installed")
	require.NoError(t, job.Failure)
	require.Equal(t, want.Updates, job.Packages)

	require.True(t, recordedInstallation(t, "apt3/killed").Lost)
	require.Equal(t, []string{"libtool", "tool"}, recordedState(t, "apt3/interrupted").Unfinished)
	job = recordedInstallation(t, "apt3/repaired")
	require.NoError(t, job.Failure)
	require.Empty(t, job.Unfinished)
}

func TestAnUpdateThatOnlyTheOlderSolverFindsIsKeptBack(t *testing.T) {
	const keeps = "The following packages have been kept back:\n  app\n0 upgraded, 0 newly installed, 0 to remove and 1 not upgraded."
	const installs = "1 upgraded, 0 newly installed, 0 to remove and 0 not upgraded.\nInst app [1] (2 own [all])"
	state, err := ParseState(aptAnswer("packages", "app all 1 install ok installed", "plan", keeps,
		"plan-all", installs, "plan-all-exit", "0", "plan-unheld", installs, "plan-unheld-exit", "0"), "RUN")
	require.NoError(t, err)
	require.Equal(t, KeptBack, ReasonOf(state.Shortfall()))
}

func TestRealDnf5(t *testing.T) {
	update := func(name string) Package { return Package{Name: name, From: "1-1", To: "2-1"} }
	want := Pending{
		Updates: []Package{update("glibc"), {Name: "libtool", To: "1-1"}, update("tool")},
		// They have a version lock, are excluded, wait for an excluded package, and are in a repository of lower priority.
		Held: []Package{update("locked"), update("pinned"), update("plugin"), update("web")}, KeptBack: []Package{update("agent")},
	}
	state := recordedState(t, "dnf5/refresh")
	require.Equal(t, want, state.Pending)
	require.Zero(t, state.Restarts)

	job := recordedInstallation(t, "dnf5/installed")
	require.NoError(t, job.Failure)
	require.Equal(t, want.Updates, job.Packages)
	require.True(t, job.NeedsReboot)
	state = recordedState(t, "dnf5/patched")
	require.Equal(t, Pending{Held: want.Held, KeptBack: want.KeptBack}, state.Pending)
	require.True(t, state.NeedsReboot)

	kernel := recordedState(t, "dnf5/kernel").Updates
	require.Equal(t, []string{"kernel-core"}, Names(kernel))
	a, err := parseAnswer(recordedAnswer(t, "dnf5/kernel"), true)
	require.NoError(t, err)
	require.Zero(t, dnfDemand(a, kernel), "dnf removes the oldest of three kernels")

	require.ErrorIs(t, recordedInstallation(t, "dnf5/failed-script").Failure, ErrBroken)
	require.Equal(t, DownloadFailed, ReasonOf(ParseDownload(recordedAnswer(t, "dnf5/missing-archive"))))
	state, err = ParseState(recordedAnswer(t, "dnf5/dead-repository"), "RUN")
	require.Equal(t, DeadRepository, ReasonOf(err))
	require.NotNil(t, state.Unreadable)
}

func TestADnfThatFailsIsNoAnswer(t *testing.T) {
	state, err := ParseState(answerOf("dnf", "lists", "5", "packages-exit", "0", "upgradable-exit", "0", "preferred", "Error: no cache", "preferred-exit", "1",
		"needs-restarting", `Cache-only enabled but no cache for repository "updates"`, "needs-restarting-exit", "1"), "RUN")
	require.NoError(t, err)
	require.Equal(t, Restarts{RebootUnknown: true}, state.Restarts)
	require.Len(t, state.Remarks(), 1)
	require.Equal(t, Unresolved, ReasonOf(state.Shortfall()))
}

func TestSELinuxIsNamedIfItHidesThePackageManager(t *testing.T) {
	for facts, want := range map[string]Reason{
		"manager=\ninit=systemd\nconfined= /usr/bin/dnf /usr/bin/apt-ge[t]":    Confined,
		"manager=apt\ninit=\nconfined= /usr/bin/dn[f] /usr/bin/apt-get":        Confined,
		"manager=\ninit=systemd\nconfined= /usr/bin/dn[f] /usr/bin/apt-ge[t]":  NoManager,
		"manager=dnf\ninit=systemd\nconfined= /usr/bin/dnf /usr/bin/apt-ge[t]": "", // The domain is permissive.
	} {
		_, err := ParseState(aptAnswer("facts", facts), "RUN")
		require.Equal(t, want, ReasonOf(err), facts)
	}
	_, err := ParseState(answerOf("dnf", "facts", "manager=dnf\ninit=systemd\nconfined= /usr/bin/dnf", "refresh", "Error: Permission denied", "refresh-exit", "1"), "RUN")
	require.Equal(t, Confined, ReasonOf(err))
}

func TestAnEndedInstallationIsKnownWithoutItsServices(t *testing.T) {
	job, err := ParseInstallation(aptAnswer("before-services", "", "before-packages", "app all 1 install ok installed",
		"packages", "app all 2 install ok installed", "result", "pxrun-exit=0", "services", "Connection refused", "services-exit", "1"))
	require.ErrorContains(t, err, "Connection refused")
	require.True(t, job.Ended)
	require.Equal(t, []string{"app"}, Names(job.Packages))
}
