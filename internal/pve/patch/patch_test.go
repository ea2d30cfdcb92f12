package patch

import (
	"errors"
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

// answerOf joins pairs of a section's name and text. The first of equal sections counts.
func answerOf(manager string, pairs ...string) transport.Result {
	pairs = append(pairs, "facts", "manager="+manager+"\ninit=systemd\nnow=1000\nrefreshed=RUN", "end", "")
	var text string
	for i := 0; i < len(pairs); i += 2 {
		text += marker + pairs[i] + "\n" + pairs[i+1] + "\n"
	}
	return transport.Result{Stdout: []byte(text)}
}

const nothingPending = "0 upgraded, 0 newly installed, 0 to remove and 0 not upgraded."

func aptAnswer(pairs ...string) transport.Result {
	return answerOf("apt", append(pairs, "lists", "400", "packages-exit", "0", "services-exit", "0", "plan", nothingPending, "plan-exit", "0")...)
}

func TestAMachineIsCurrentOnlyAfterThisRunsRefresh(t *testing.T) {
	const facts = "manager=apt\ninit=systemd\nnow=1000\nrefreshed="
	for name, c := range map[string]struct {
		pairs   []string
		current bool
	}{
		"refreshed":           {current: true},
		"by another run":      {pairs: []string{"facts", facts + "OTHER"}},
		"without success":     {pairs: []string{"facts", facts + "RUN failed"}},
		"no lists":            {pairs: []string{"lists", ""}},
		"a failed simulation": {pairs: []string{"plan-exit", "100"}},
		"a silent simulation": {pairs: []string{"plan", ""}},
		"a failed second one": {pairs: []string{"plan-all", "E: broken", "plan-all-exit", "100"}},
		"an unreadable dpkg":  {pairs: []string{"packages-exit", "2"}},
	} {
		state, err := ParseState(aptAnswer(c.pairs...), "RUN")
		require.NoError(t, err)
		require.Equal(t, c.current, state.Current, name)
	}
}

func TestOnlyACompleteAnswerNamesAnObstacle(t *testing.T) {
	whole := aptAnswer().Stdout
	for _, r := range []transport.Result{{}, {Exit: 255}, {Stdout: whole[:len(whole)-len("@@pxrun end\n\n")]}} {
		_, err := ParseStatus(r)
		require.Error(t, err)
		require.Empty(t, ReasonOf(err))
	}
	_, err := ParseStatus(answerOf(""))
	require.Equal(t, NoManager, ReasonOf(err))
	withoutInit := aptAnswer("facts", "manager=apt\ninit=")
	_, err = ParseState(withoutInit, "RUN")
	require.Equal(t, NoServiceManager, ReasonOf(err))
	_, err = ParseStatus(withoutInit)
	require.NoError(t, err, "its updates can still be counted")
	_, err = ParseInstallation(answerOf(""))
	require.Error(t, err)
	require.Empty(t, ReasonOf(err), "packages may have changed")
}

func TestAGuestThatCannotRunAShellHasAReason(t *testing.T) {
	failed := errors.New("qm guest exec: exit 29")
	for said, want := range map[string]Reason{
		"Agent error: The command guest-exec has been disabled for this instance":                                  Forbidden,
		"Agent error: Command guest-exec has been disabled: the command is not allowed":                            Forbidden,
		"Guest agent command failed, error was 'Failed to execute child process “sh” (Permission denied)'":         Forbidden,
		"Guest agent command failed, error was 'Failed to execute child process “sh” (No such file or directory)'": NoManager,
		"Guest agent command failed, error was 'Failed to execute helper program (No such file or directory)'":     NoManager,
		"QEMU guest agent is not running":                                     NoAgent,
		"No QEMU guest agent configured":                                      NoAgent,
		"VM 201 qmp command 'guest-exec-status' failed - got timeout":         NoAgent,
		"Configuration file 'nodes/pve1/qemu-server/201.conf' does not exist": "",
	} {
		err := Explain(transport.Result{Exit: 29, Stderr: []byte(said)}, failed)
		require.Error(t, err)
		require.Equal(t, want, ReasonOf(err), said)
	}
	noShell := transport.Result{Exit: 127, Stderr: []byte(`lxc-attach: 205: No such file or directory - Failed to exec "sh"`)}
	require.Equal(t, NoManager, ReasonOf(Explain(noShell, nil)))
	require.NoError(t, Explain(transport.Result{Exit: 1, Stderr: []byte("the shop has been disabled")}, nil))
}

func TestAnErrorNamesItsCauseAndNotTheScript(t *testing.T) {
	late := &transport.TimeoutError{Host: "pve1", Command: Poll().String(), After: Poll().Timeout}
	err := Explain(transport.Result{}, late)
	require.ErrorIs(t, err, late)
	require.NotContains(t, err.Error(), "\n")
}

func TestAnInstallationIsJudgedByItsResultAndTheDatabase(t *testing.T) {
	const old, next = "app all 1 install ok installed", "app all 2 install ok installed"
	for name, c := range map[string]struct {
		result, packages, log string
		reason                Reason
		failed, broken        bool
	}{
		"a success":           {result: "pxrun-exit=0", packages: next},
		"a failure":           {result: "pxrun-exit=100", packages: "app all 2 install ok half-configured", failed: true, broken: true},
		"a failed removal":    {result: "pxrun-exit=100", packages: "app all 1 install ok half-installed", failed: true, broken: true},
		"a lock":              {result: "pxrun-exit=100", packages: old, log: "E: Could not get lock /var/lib/dpkg/lock", failed: true, reason: Locked},
		"a hold is no change": {result: "pxrun-exit=100", packages: "app all 1 hold ok installed", log: "Unpacking app", failed: true, reason: InstallRefused},
		"killed early":        {packages: old, failed: true, reason: InstallRefused},
		"killed late":         {packages: next, failed: true},
		"a forged result":     {packages: next, log: marker + "result\npxrun-exit=0", failed: true},
	} {
		job, err := ParseInstallation(aptAnswer("before-services", "", "before-packages", old, "packages", c.packages, "result", c.result, "log", c.log))
		require.NoError(t, err)
		require.True(t, job.Ended, name)
		require.Equal(t, c.failed, job.Failure != nil, name)
		require.Equal(t, c.broken, errors.Is(job.Failure, ErrBroken), name)
		require.Equal(t, c.reason, ReasonOf(job.Failure), name)
	}
	job, err := ParseInstallation(aptAnswer("running", ""))
	require.NoError(t, err)
	require.False(t, job.Ended)
}

func TestAFailedScriptletFailsDnf(t *testing.T) {
	job, err := ParseInstallation(answerOf("dnf", "before-services", "", "before-packages", "kernel x86_64 1-1\napp noarch 1-1", "services-exit", "0",
		"packages", "kernel x86_64 1-1\nkernel x86_64 2-1\napp noarch 2-1\ngpg-pubkey (none) a-b", "packages-exit", "0",
		"result", "pxrun-exit=0", "log", "Error in POSTIN scriptlet in rpm package app"))
	require.NoError(t, err)
	require.ErrorIs(t, job.Failure, ErrBroken)
	require.Equal(t, []Package{{Name: "app", From: "1-1", To: "2-1"}, {Name: "kernel", To: "2-1"}}, job.Packages)
}

func TestAKernelNeedsARebootIfItCameAfterTheBoot(t *testing.T) {
	for name, c := range map[string]struct {
		running, pin, files string
		want                bool
	}{
		"the running one":         {running: "6.12.9-amd64", files: "100 /boot/vmlinuz-6.12.9-amd64"},
		"a newer one":             {running: "6.12.9-amd64", files: "900 /boot/vmlinuz-6.12.10-amd64", want: true},
		"of Proxmox":              {running: "6.17.2-1-pve", files: "900 /boot/vmlinuz-7.0.14-30-pve", want: true},
		"replaced under its name": {running: "6.1.0-9-amd64", files: "900 /boot/vmlinuz-6.1.0-9-amd64", want: true},
		"of Alpine":               {running: "6.12.9-0-virt", files: "900 /boot/vmlinuz-virt", want: true},
		"another flavour":         {running: "6.12.9-0-virt", files: "900 /boot/vmlinuz-lts"},
		"an older series":         {running: "7.0.14-30-pve", files: "900 /boot/vmlinuz-6.17.9-1-pve"},
		"a rescue image":          {running: "5.14.0-1.el9.x86_64", files: "900 /boot/vmlinuz-0-rescue-8a"},
		"passed over at the boot": {running: "6.12.9-amd64", files: "100 /boot/vmlinuz-6.12.10-amd64"},
		"another one is pinned":   {running: "6.17.2-1-pve", pin: "6.17.2-1-pve", files: "900 /boot/vmlinuz-7.0.14-30-pve"},
		"dated in the future":     {running: "6.12.9-amd64", files: "90000 /boot/vmlinuz-6.12.9-amd64"},
	} {
		state, err := ParseStatus(aptAnswer("kernel", "now=1000\nuptime=500.25 9\nrunning="+c.running+"\npin="+c.pin, "kernel-files", c.files))
		require.NoError(t, err)
		require.Equal(t, c.want, state.NeedsReboot, name)
	}
}

func TestOutdatedProcessesAreNamedOrUnknown(t *testing.T) {
	const processes = `/proc/1/comm:systemd
/proc/1/cgroup:0::/init.scope
/proc/20/comm:postgres
/proc/20/cgroup:0::/system.slice/system-postgresql.slice/postgresql@17-main.service
/proc/30/comm:nginx
/proc/30/cgroup:0::/system.slice/docker-5f3a.scope
/proc/40/comm:sshd-session
/proc/40/cgroup:0::/user.slice/user-0.slice/session-7.scope
/proc/50/comm:sh
/proc/50/cgroup:0::/.lxc`
	for complaint, unknown := range map[string]bool{
		"": false, "grep: /proc/7/maps: No such file or directory": false, "grep: /proc/7/maps: No such process": false,
		"grep: /proc/7/maps: Permission denied": true, "grep: /proc/[0-9]*/maps: No such file or directory": true,
	} {
		o, err := ParseObservation(aptAnswer("maps", complaint, "processes", processes, "own-processes", "/proc/50/cmdline",
			"own-session", "0::/user.slice/user-0.slice/session-7.scope"))
		require.NoError(t, err)
		require.Equal(t, Restarts{Outdated: []string{"postgresql@17-main", "systemd"}, OutdatedUnknown: unknown}, o.Restarts, complaint)
	}
}
