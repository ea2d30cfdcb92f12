//go:build e2e

package vm

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"al.essio.dev/pkg/shellescape"
	"golang.org/x/sys/unix"
)

// patience bounds a boot or a script, also on a busy computer.
const patience = 15 * time.Minute

// Machine is a QEMU process in a network namespace of its own, which ends with it.
type Machine struct {
	// Dir has its disks, and the files console, key and known_hosts.
	Dir string
	// Stop ends it, unless another process has started it.
	Stop func()

	namespace string
	ended     chan struct{}
	exit      error // valid once ended is closed
}

// Start resumes a copy of the image.
func (image Image) Start(ctx context.Context) (*Machine, error) {
	dir, remove, err := scratch()
	if err != nil {
		return nil, err
	}
	m, err := image.resume(ctx, dir)
	if err != nil {
		remove()
		return nil, err
	}
	stop := m.Stop
	m.Stop = func() {
		stop()
		remove()
	}
	return m, nil
}

// scratch makes a folder that is removed also if this process is killed: a shell waits for the end of a pipe.
func scratch() (dir string, remove func(), err error) {
	dir, err = os.MkdirTemp("", "pxrun-vm-")
	if err != nil {
		return "", nil, err
	}
	cmd := exec.CommandContext(context.Background(), "sh", "-c", `read -r _; rm -rf "$0"`, dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	pipe, err := cmd.StdinPipe()
	if err != nil {
		return "", nil, err
	}
	return dir, func() { _, _ = pipe.Close(), cmd.Wait() }, cmd.Start()
}

func (image Image) resume(ctx context.Context, dir string) (*Machine, error) {
	_, err := output(child(ctx, dir, "sh", "-c", `cp "$0"/*.qcow2 "$0/key" "$0/known_hosts" .`, string(image)))
	if err != nil {
		return nil, err
	}
	m, err := launch(ctx, dir, "-incoming", "exec:cat "+shellescape.Quote(string(image)+"/memory"))
	if err != nil {
		return nil, err
	}
	err = m.await(ctx, "it has resumed", func() error {
		return errors.Join(m.order(ctx, "cont"), m.shows(ctx, "info status", "running"))
	})
	if err == nil {
		_, err = m.Run(ctx, fmt.Sprint("date -s @", time.Now().Unix()+1))
	}
	if err != nil {
		m.Stop()
		return nil, err
	}
	return m, nil
}

// Attach finds the machine that another process runs in a folder.
func Attach(ctx context.Context, dir string) (*Machine, error) {
	pid, err := os.ReadFile(filepath.Join(dir, "pid"))
	if err != nil {
		return nil, err
	}
	m := &Machine{Dir: dir, Stop: func() {}, namespace: "/proc/" + strings.TrimSpace(string(pid)) + "/ns/net"}
	return m, m.shows(ctx, "info status", "running")
}

func launch(ctx context.Context, dir string, more ...string) (*Machine, error) {
	ctx = context.WithoutCancel(ctx) // Stop ends it
	cmd := child(ctx, dir, "sh", slices.Concat([]string{"-ec", wiring() + "\nexec \"$@\"", "sh"}, hardware(), more)...)
	cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWNET
	var complaint strings.Builder
	cmd.Stderr = &complaint
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start QEMU in a network namespace: %w", err)
	}
	m := &Machine{Dir: dir, namespace: fmt.Sprintf("/proc/%d/ns/net", cmd.Process.Pid), ended: make(chan struct{})}
	go func() {
		err := cmd.Wait()
		m.exit = errors.Join(errors.New("QEMU has ended: "+complaint.String()), err)
		close(m.ended)
	}()
	m.Stop = func() {
		_ = cmd.Process.Kill() // it may have ended
		<-m.ended
	}
	return m, nil
}

// Login is the command line of a shell on the machine.
func (m *Machine) Login() []string {
	return []string{
		"nsenter", "--net=" + m.namespace, "ssh", "-F", "none", "-i", filepath.Join(m.Dir, "key"),
		"-oUserKnownHostsFile=" + filepath.Join(m.Dir, "known_hosts"), "-oBatchMode=yes", "-oIdentityAgent=none",
		"-oKexAlgorithms=curve25519-sha256", "-oConnectTimeout=60", "-oServerAliveInterval=10",
		"-oServerAliveCountMax=12", "root@192.0.2.11",
	}
}

func (m *Machine) shell(ctx context.Context, script string) *exec.Cmd {
	line := append(m.Login(), "LC_ALL=C.UTF-8 sh -ec "+shellescape.Quote(script))
	return child(ctx, m.Dir, line[0], line[1:]...)
}

// Run runs a script with sh -e, and returns all that it prints.
func (m *Machine) Run(ctx context.Context, script string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return output(m.shell(ctx, script))
}

// Copy lays the content of a folder over the machine's root.
func (m *Machine) Copy(ctx context.Context, dir string) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	archive, err := output(child(ctx, dir, "tar", "-c", "--owner=0", "--group=0", "--mode=go=rX", "."))
	if err != nil {
		return err
	}
	cmd := m.shell(ctx, "tar -xm --no-overwrite-dir --keep-directory-symlink -C /; sync -f /")
	cmd.Stdin = strings.NewReader(archive)
	_, err = output(cmd)
	return err
}

// Dial connects from the machine's switch. It takes no names: they would be resolved outside of it.
func (m *Machine) Dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	if host, _, _ := net.SplitHostPort(address); net.ParseIP(host) == nil {
		return nil, fmt.Errorf("the machine's network has no name server for %s", address)
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	own, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return nil, err
	}
	defer func() { _ = own.Close() }()
	other, err := os.Open(m.namespace)
	if err != nil {
		return nil, err
	}
	defer func() { _ = other.Close() }()
	if err := unix.Setns(int(other.Fd()), unix.CLONE_NEWNET); err != nil {
		return nil, err
	}
	// The thread must live on: its end would kill the children that it has started.
	defer func() { err = errors.Join(err, unix.Setns(int(own.Fd()), unix.CLONE_NEWNET)) }()
	return new(net.Dialer).DialContext(ctx, network, address)
}

// Reboot begins a clean reboot.
func (m *Machine) Reboot(ctx context.Context) error {
	_, err := m.Run(ctx, "systemctl start --no-block --job-mode=replace-irreversibly reboot.target")
	return err
}

// AwaitBoot waits until a boot with another ID has started all its units.
func (m *Machine) AwaitBoot(ctx context.Context, oldID string) error {
	return m.await(ctx, "it has booted", func() error {
		_, err := m.Run(ctx, `test "$(cat /proc/sys/kernel/random/boot_id)" != `+shellescape.Quote(oldID)+`
			systemctl is-system-running --wait | grep -x -e running -e degraded`)
		return err
	})
}

// Console is what all boots have printed.
func (m *Machine) Console() string {
	text, _ := os.ReadFile(filepath.Join(m.Dir, "console")) // QEMU may not have made it yet
	return string(text)
}

// AwaitConsole waits until the console shows a text after its first bytes.
func (m *Machine) AwaitConsole(ctx context.Context, after int, text string) error {
	return m.await(ctx, "its console shows "+text, func() error {
		if !strings.Contains(m.Console()[after:], text) {
			return errors.New("it does not")
		}
		return nil
	})
}

func (m *Machine) await(ctx context.Context, what string, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(time.Second):
		case <-m.ended:
			return m.exit
		case <-ctx.Done():
			console, _ := os.ReadFile(filepath.Join(m.Dir, "console")) // it only adds to the message
			return fmt.Errorf("wait for the machine until %s: %w\nIts console: %q", what, err, tail(console))
		}
	}
}
