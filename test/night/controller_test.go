package night_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/modules/ceph"
	"github.com/pxrun/pxrun/modules/cluster"
	"github.com/pxrun/pxrun/modules/guest"
	"github.com/pxrun/pxrun/modules/ha"
	"github.com/pxrun/pxrun/modules/major"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/pxrun/pxrun/modules/system"
	"github.com/pxrun/pxrun/modules/upgrade"
	"github.com/pxrun/pxrun/test/internal/judged"
	"github.com/stretchr/testify/require"
)

var builtIn = registryWith(upgrade.All())

func registryWith(upgrades []module.Module) module.Registry {
	return module.NewRegistry(slices.Concat(
		ceph.All(), cluster.All(), guest.All(), ha.All(), major.All(), scripts.All(), system.All(), upgrades,
	)...)
}

// controller is a machine with its own user, copy of the site and state folder.
type controller struct {
	labkit.Controller
	n                 *night
	user, site, state string
	timer             bool
	isPatient         bool               // the test limits the time of its commands itself
	flags             []string           // of its ticks
	onLine            func(string)       // sees the output of its processes; may be nil
	on                *computer          // nil outside the cluster
	adapt             func(*cli.Streams) // may be nil

	mu         sync.Mutex
	dead, mute bool
}

// laptop adds a controller without a timer.
func (n *night) laptop(user string) *controller {
	dir := n.t.TempDir()
	c := &controller{n: n, user: user, site: filepath.Join(dir, "site.hcl"), state: filepath.Join(dir, "state")}
	c.LabOf, c.RTT = n.labOf, time.Millisecond
	require.NoError(n.t, os.WriteFile(c.site, []byte(n.site), 0o600))
	for name, text := range n.files {
		require.NoError(n.t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	n.controllers = append(n.controllers, c)
	return c
}

// server adds a controller that ticks now, and then every minute.
func (n *night) server(user string) *controller {
	c := n.laptop(user)
	c.startTimer()
	return c
}

// startTimer ticks once. When it returns, the tick's workers have read the site, which the test may then change.
func (c *controller) startTimer() {
	c.timer = true
	c.must("schedule", "tick")
	synctest.Wait()
}

func (n *night) servers(users ...string) {
	for _, user := range users {
		n.server(user)
	}
}

// run runs a command line on the site.
func (c *controller) run(args ...string) (int, string) {
	var out testkit.Transcript
	code := c.main(append(args, "-i", c.site), io.MultiWriter(&out, c))
	return code, out.String()
}

func (c *controller) must(args ...string) string {
	c.n.t.Helper()
	code, out := c.run(args...)
	require.Zero(c.n.t, code, out)
	return out
}

func (c *controller) main(args []string, out io.Writer) int {
	streams := cli.Streams{
		Modules: builtIn, In: strings.NewReader(""), Out: out, Err: out,
		Environ: []string{"USER=" + c.user, "PXRUN_STATE_DIR=" + c.state, "PAGER_URL=generic://mail.invalid/pager", "CHAT_URL=generic://mail.invalid/chat", "PING_URL=https://ping.invalid/monitor"},
		Now:     time.Now, Dial: c.Dial, Send: c.send, Spawn: c.spawn, Signals: c.Listen, PollPause: labkit.PollPause,
	}
	if m := c.on; m != nil {
		streams.Modules, streams.Boot, streams.Hostname = registryWith(upgrade.AllOn(m.read)), booter{m, c}, m.name
	}
	if c.adapt != nil {
		c.adapt(&streams)
	}
	if !slices.Contains(args, "serve") && !c.isPatient {
		defer labkit.Limit(c.n.t)()
	}
	return judged.Main(c.n.t, args, streams, c.n.labs...)
}

// Write adds to the log that a failed test prints.
func (c *controller) Write(p []byte) (int, error) {
	for line := range strings.Lines(string(p)) {
		if c.onLine != nil {
			c.onLine(line)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.dead {
		for line := range strings.Lines(string(p)) {
			_, _ = fmt.Fprintf(&c.n.log, "%s %s | %s", time.Now().UTC().Format(time.TimeOnly), c.user, line)
		}
	}
	return len(p), nil
}

func (c *controller) spawn(args []string, _ string) (func() error, error) {
	exit := make(chan int, 1)
	c.Processes.Go(func() { exit <- c.main(args, c) })
	return func() error {
		if code := <-exit; code != 0 {
			return fmt.Errorf("exit status %d", code)
		}
		return nil
	}, nil
}

func (c *controller) set(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

func (c *controller) send(_ context.Context, url secret.String, subject, body string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dead || c.mute {
		return errors.New("the mail server does not answer")
	}
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	to := filepath.Base(url.Reveal())
	c.n.inbox[to] = append(c.n.inbox[to], subject+"\n"+body)
	return nil
}

// kill is kill -9 as far as others can see: the controller reaches nobody from now on. It returns the same machine with the files
// that it had at that moment, and with its timer off.
func (c *controller) kill() *controller {
	synctest.Wait()
	next := c.n.laptop(c.user)
	next.site = c.site
	require.NoError(c.n.t, os.CopyFS(next.state, os.DirFS(c.state)))
	require.NoError(c.n.t, os.Chmod(next.state, 0o700))
	_, _ = fmt.Fprintln(c, "KILLED")
	c.stop()
	return next
}

func (c *controller) stop() {
	c.set(func() { c.dead, c.timer = true, false })
	c.Cut(subnet)
	c.Signal(os.Interrupt, os.Interrupt, os.Interrupt)
}
