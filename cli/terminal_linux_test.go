package cli_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// atTerminal is the command line on a terminal of its own.
type atTerminal struct {
	t        *testing.T
	cmd      *exec.Cmd
	keyboard *os.File
	unread   string // shown after the text that was last awaited
	shown    string
}

func (p process) atTerminal(args ...string) *atTerminal {
	t := p.t
	t.Helper()
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	require.NoError(t, err)
	keyboard := os.NewFile(uintptr(fd), "terminal")
	t.Cleanup(func() { _ = keyboard.Close() })
	require.NoError(t, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	require.NoError(t, unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 50, Col: 200}))
	n, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
	require.NoError(t, err)
	tty, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	defer tty.Close()
	cmd := p.command(args...)
	cmd.Env = append(cmd.Env, "TERM=xterm", "NO_COLOR=1")
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = tty, tty, tty, &unix.SysProcAttr{Setsid: true, Setctty: true}
	require.NoError(t, cmd.Start())
	require.NoError(t, keyboard.SetReadDeadline(time.Now().Add(4*time.Minute)))
	return &atTerminal{t: t, cmd: cmd, keyboard: keyboard}
}

// read reports whether the command may show more.
func (a *atTerminal) read() bool {
	text := make([]byte, 1<<16)
	n, err := a.keyboard.Read(text)
	a.unread, a.shown = a.unread+string(text[:n]), a.shown+string(text[:n])
	require.NotErrorIs(a.t, err, os.ErrDeadlineExceeded, a.shown)
	return err == nil
}

// await reads up to a text, and returns what came before it.
func (a *atTerminal) await(text string) (before string) {
	a.t.Helper()
	for !strings.Contains(a.unread, text) {
		require.True(a.t, a.read(), "it ended without showing %q:\n%s", text, a.shown)
	}
	before, a.unread, _ = strings.Cut(a.unread, text)
	return before
}

func (a *atTerminal) press(keys string) {
	_, err := a.keyboard.WriteString(keys)
	require.NoError(a.t, err)
}

// ends waits for the exit. No password may be asked for on the way, and the terminal must echo afterwards.
func (a *atTerminal) ends(code int) {
	a.t.Helper()
	for more := true; more; more = a.read() {
		require.NotContains(a.t, a.unread, "Password for")
	}
	_ = a.cmd.Wait()
	require.Equal(a.t, code, a.cmd.ProcessState.ExitCode(), a.shown)
	settings, err := unix.IoctlGetTermios(int(a.keyboard.Fd()), unix.TCGETS)
	require.NoError(a.t, err)
	require.NotZero(a.t, settings.Lflag&unix.ECHO)
}

const ctrlC = "\x03"

// labFor starts the formed lab of the three nodes, with one more file in the site.
func labFor(t *testing.T, more string) (p process, site string) {
	site = t.TempDir()
	require.NoError(t, os.CopyFS(site, os.DirFS("../examples/three-nodes")))
	require.NoError(t, os.WriteFile(filepath.Join(site, "more.hcl"), []byte(more), 0o600))
	p = process{t: t, state: t.TempDir()}
	t.Cleanup(func() { endLabs(p.state) })
	p.must("lab", "up", site, "--formed", "--detach", "--speed", scriptSpeed)
	return p, site
}

// Root's keys are in /etc/pve, so a node refuses them until pve-cluster runs. The fault holds that moment of a boot open.
func TestScenarioAnUpgradeAtATerminalAsksForNoPassword(t *testing.T) {
	t.Parallel()
	p, site := labFor(t, "")
	snapshot := filepath.Join(t.TempDir(), "snapshot.json")
	p.must("snapshot", "-i", site, "--lab", "-o", snapshot)
	upgrade := p.atTerminal("rehearse", "--snapshot", snapshot, "--arg", `canary_nodes=["pve3"]`, "--arg", "return_within=3m",
		"--fault", "unit-fails:pve3:pve-cluster:phase=boot:start")
	upgrade.ends(5)
	require.Contains(t, upgrade.shown, "login as root refused")
}

func TestScenarioQuestionsAtATerminal(t *testing.T) {
	t.Parallel()
	p, site := labFor(t, `
runbook "ask" {
  cluster = cluster.lab
  task "pause" "person" { prompt = "Go on?" }
  task "file" "note" {
    path    = "/etc/note"
    content = "noted\n"
  }
}
`)
	apply := p.atTerminal("apply", "ask", "-i", site, "--lab")
	apply.await("Apply this plan in the simulated lab? [y/N] ")
	apply.press("y\n")
	apply.await("Go on in the simulated lab? [y/N] ")
	apply.press(ctrlC)
	require.Empty(t, apply.await("^C"), "something was drawn over the question")
	apply.await("Interrupted")
	apply.ends(130)
	require.NotContains(t, apply.shown, "stopped waiting after")

	p.must("exec", "-i", site, "--lab", "pve2,pve3", "--", "rm", "/root/.ssh/authorized_keys")
	resume := p.atTerminal("resume", "--auto-approve")
	resume.ends(4)
	require.Contains(t, resume.shown, "this login has worked before")

	// A new command has first logins. Their questions come one by one, and Ctrl-C ends all of them.
	plan := p.atTerminal("plan", "ask", "-i", site, "--lab")
	plan.await("Password for root@pve")
	plan.await(": ")
	plan.press("not the password\n")
	require.Empty(t, plan.await("\r\n"), "something was drawn over the question")
	plan.await("Password for root@pve")
	plan.press("half a passw" + ctrlC)
	plan.await("Interrupted while planning")
	plan.ends(130)
	require.NotContains(t, plan.shown, "the password")
}

// The command reads from a pipe that never ends, and does not look at its context meanwhile.
func TestAnInterruptThatHasNoEffectIsAnswered(t *testing.T) {
	t.Parallel()
	site := filepath.Join(t.TempDir(), "site.hcl")
	secret := filepath.Join(filepath.Dir(site), "secret")
	require.NoError(t, unix.Mkfifo(secret, 0o600))
	require.NoError(t, os.WriteFile(site, []byte(`host "a" { address = "198.51.100.91" }`), 0o600))
	run := process{t: t, state: t.TempDir()}.atTerminal("plan", "-i", site, "--lab", "--var-file", secret)
	writer, err := os.OpenFile(secret, os.O_WRONLY, 0) // returns once the command has opened it
	require.NoError(t, err)
	defer writer.Close()
	run.press(ctrlC)
	run.await("Interrupt again to quit immediately.")
	run.press(ctrlC)
	run.ends(130)
}
