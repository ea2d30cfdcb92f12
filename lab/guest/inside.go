package guest

import (
	"bytes"
	"context"
	"crypto/sha512"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/go-crypt/x/crypt"
	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// Systems lets guests have a system inside: find returns a machine of the lab by the name that a Spec gives. Such a machine is
// also a host of its own, which goes down and boots with the guest.
func (w *World) Systems(find func(name string) *machine.Machine) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.find = find
}

// inside is the system in a guest, or nil when it has none or is down.
func (w *World) inside(id int) *machine.Machine {
	if m := w.systemOf(id); m != nil && m.Up() {
		return m
	}
	return nil
}

// execute is pct exec: the container's program takes the place of pct, with its streams and its exit status.
func execute(ctx context.Context, c *call) int {
	if _, err := c.load(c.k, c.id); err != nil {
		return c.fail(err)
	}
	if !c.runs(c.id) {
		return c.fail(fmt.Errorf("container '%d' not running!", c.id)) //nolint:revive,staticcheck // Proxmox's words
	}
	if len(c.args) == 0 {
		return c.fail(fmt.Errorf("missing command"))
	}
	return c.w.attach(ctx, c.p, c.id, c.args)
}

func (w *World) attach(ctx context.Context, p *machine.Proc, id int, argv []string) int {
	w.awaitSystem(ctx, id)
	m := w.inside(id)
	if m == nil || !has(ctx, m, argv[0]) {
		return pvetool.Die(p, 127, "lxc-attach: %d: ../src/lxc/attach.c: lxc_attach_run_command: 1841 No such file or directory - Failed to exec \"%s\"", id, argv[0])
	}
	return p.Attach(ctx, m, argv)
}

// lxcAttach is the program to which pct exec hands over.
func (h *Host) lxcAttach(ctx context.Context, p *machine.Proc) int {
	args := p.Args()
	if len(args) < 5 || args[0] != "-n" || args[2] != "--clear-env" || args[3] != "--" {
		return p.Fail(1, "anything but -n ID --clear-env -- COMMAND is not simulated")
	}
	id, err := parseID(args[1])
	if i := h.instanceOf(id); err != nil || i == nil || i.k != ct {
		return p.Fail(1, "%s: Failed to get init pid", args[1])
	}
	return h.w.attach(ctx, p, id, args[4:])
}

// setUpRoot gives the system of a new container root's password and keys, in the forms that pct create writes.
func (c *call) setUpRoot() error {
	m := c.w.systemOf(c.id)
	if m == nil || c.w.Host(m.Name()) != nil {
		return nil
	}
	var errs []error
	if password := c.o.Values["password"]; password != "" {
		if !passwordHash.MatchString(password) {
			salt := fmt.Sprintf("%08d", c.id%1e8)
			password = "$6$" + salt + "$" + string(crypt.KeySHACrypt(sha512.New, []byte(password), []byte(salt), 5000))
		}
		shadow, err := m.FS.ReadFile("/etc/shadow")
		errs = append(errs, err, m.FS.WriteFile("/etc/shadow", rootPassword.ReplaceAllLiteral(shadow, []byte("root:"+password)), 0o640))
	}
	if keys := strings.TrimSpace(c.o.Values["ssh-public-keys"]); keys != "" {
		const file = "/root/.ssh/authorized_keys"
		old, _ := m.FS.ReadFile(file) // an image need not have it
		errs = append(errs, m.FS.WriteFile(file, append(old, "# --- BEGIN PVE ---\n"+keys+"\n# --- END PVE ---\n"...), 0o600))
	}
	return errors.Join(errs...)
}

var rootPassword = regexp.MustCompile(`(?m)^root:[^:]*`)

// agentExecute is qm guest exec: it succeeds when the agent has run the program, and prints how that ended.
func agentExecute(ctx context.Context, c *call, conf *Config) int {
	m, err := c.agent(conf)
	switch {
	case len(c.args) == 0:
		return pvetool.Usage(c.p, perl.Refused("extra-args: No command given"), "qm guest exec <vmid> [<extra-args>] [OPTIONS]")
	case err != nil:
		return c.fail(err)
	case !has(ctx, m, c.args[0]):
		return c.fail(fmt.Errorf("Guest agent command failed, error was 'Failed to execute child process “%s” (No such file or directory)'", c.args[0])) //nolint:revive,staticcheck // Proxmox's words
	}
	var stdin io.Reader = strings.NewReader("")
	if c.o.Is("pass-stdin") {
		stdin = c.p.Stdin
	}
	var stdout, stderr bytes.Buffer
	code := m.Exec(ctx, machine.Proc{Argv: c.args, Stdin: stdin, Stdout: &stdout, Stderr: &stderr})
	if ctx.Err() != nil {
		return pvetool.ExitKilled
	}
	fields := []string{fmt.Sprintf(`"exitcode" : %d`, code), `"exited" : 1`}
	for name, text := range map[string]string{"err-data": stderr.String(), "out-data": stdout.String()} {
		if text != "" {
			quoted, _ := json.Marshal(bytesAsCharacters(text)) // a text has a form in JSON
			fields = append(fields, fmt.Sprintf("%q : %s", name, quoted))
		}
	}
	slices.Sort(fields)
	c.p.Printf("{\n   %s\n}\n", strings.Join(fields, ",\n   "))
	return 0
}

// has reports whether a machine has a program.
func has(ctx context.Context, m *machine.Machine, name string) bool {
	return m.Exec(ctx, machine.Proc{Argv: []string{"/bin/sh", "-c", `command -v "$1"`, "sh", name}, Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: io.Discard}) == 0
}

// agent returns the system that answers as a machine's guest agent.
func (c *call) agent(conf *Config) (*machine.Machine, error) {
	if err := c.agentAnswers(c.id, conf); err != nil {
		return nil, err
	}
	if m := c.w.inside(c.id); m != nil {
		return m, nil
	}
	return nil, errors.New("programs in a guest without a host of the lab inside are not simulated")
}
