package rolling_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/vfs"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/test/internal/judged"
	"github.com/stretchr/testify/require"
)

// builtIn are the modules that an upgrade and its hooks use. With all of them, each change of any module would run these tests anew.
var builtIn = module.NewRegistry(modules.All()...)

// world is a cluster in a lab that pxrun's command line upgrades, over a network in memory and in no time but the lab's.
type world struct {
	t      *testing.T
	shape  shape
	lab    *lab.Lab
	folder string
	watch  *watch
	states int       // state folders made
	tap    io.Writer // gets the output of all controllers
}

func newWorld(t *testing.T, s shape, seed uint64) *world {
	t.Helper()
	made, err := lab.New(s.spec(seed))
	require.NoError(t, err)
	t.Cleanup(made.Close)
	w := &world{t: t, shape: s, lab: made, folder: t.TempDir(), tap: io.Discard}
	w.write("key", string(made.ClientKey()))
	w.write("site.hcl", s.site(t, made, w.path("key")))
	require.NoError(t, made.Form(t.Context(), s.formed()))
	w.watch = newWatch(w)
	return w
}

func (w *world) path(name string) string { return filepath.Join(w.folder, name) }

func (w *world) write(name, text string) {
	w.t.Helper()
	require.NoError(w.t, os.WriteFile(w.path(name), []byte(text), 0o600))
}

// files are the files of a host, for a moment: pmxcfs may hang.
func (w *world) files(host string) (*vfs.View, context.CancelFunc) {
	view := w.lab.Machine(host).FS.As(0)
	within, enough := context.WithTimeout(w.t.Context(), time.Second)
	view.Ctx = within
	return view, enough
}

var stopsGuest = regexp.MustCompile(`\b(qm|pct) (shutdown|stop|reboot)\b|vzdump .*--mode stop`)

// on runs a script on a host as somebody who sits there does.
func (w *world) on(host, script string) (string, int) {
	if stopsGuest.MatchString(script) {
		admin.Excuse(w.lab)
	}
	if w.watch != nil {
		w.watch.noteOwner(script)
	}
	var both bytes.Buffer
	within, done := context.WithTimeout(w.t.Context(), 5*time.Minute)
	defer done()
	code := w.lab.Machine(host).Exec(within, machine.Proc{
		Argv: []string{"/bin/sh", "-c", script}, Dir: "/", Stdin: strings.NewReader(""), Stdout: &both, Stderr: &both,
	})
	return both.String(), code
}

func (w *world) must(host, script string) string {
	w.t.Helper()
	out, code := w.on(host, script)
	require.Zero(w.t, code, "%s: %s: %s", host, script, out)
	return out
}

// controller is a machine on which pxrun runs.
type controller struct {
	labkit.Controller
	w     *world
	state string
	tap   io.Writer // also gets the standard output
	send  notify.Sender

	mu     sync.Mutex
	ahead  time.Duration // how far its clock is
	wasCut bool
}

func (w *world) controller() *controller {
	w.states++
	c := &controller{w: w, state: w.path("state" + strconv.Itoa(w.states)), tap: io.Discard}
	c.LabOf, c.RTT = func(string) *lab.Lab { return w.lab }, w.shape.rtt
	return c
}

// setCut takes the controller off the network, or puts it back.
func (c *controller) setCut(on bool) {
	if on {
		c.mu.Lock()
		c.wasCut = true
		c.mu.Unlock()
		c.Cut("")
	} else {
		c.Reconnect()
	}
}

// run runs a command line to its end.
func (c *controller) run(args ...string) (int, string) { return c.asked("", args...) }

// asked does it with a person at the terminal who gives an answer; without one, nobody is there.
func (c *controller) asked(answer string, args ...string) (int, string) {
	var both bytes.Buffer
	all := io.MultiWriter(&both, c.w.tap)
	flags := slices.Index(append(slices.Clone(args), "--"), "--")
	began := c.now()
	code := judged.Main(c.w.t, slices.Concat(args[:flags], []string{"--state-dir", c.state}, args[flags:]), cli.Streams{
		In: strings.NewReader(answer), InTerminal: answer != "", Out: io.MultiWriter(all, c.tap), Err: all, Now: c.now, Dial: c.Dial,
		Modules: builtIn, Send: c.send, Signals: c.Listen, PollPause: c.w.shape.pollPause(),
	}, c.w.lab)
	c.Processes.Wait()
	c.requireTrueVerdict(began, code)
	return code, both.String()
}

func (c *controller) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Add(c.ahead)
}

// setAhead lets the controller's clock jump.
func (c *controller) setAhead(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ahead = d
}

// kill ends the process as kill -9 does, as far as anybody else can see: from now on it reaches nobody, and what it had
// written down by then is all that there is. It returns who goes on from there.
func (c *controller) kill() *controller {
	next := c.w.controller()
	c.setCut(true)
	_ = filepath.WalkDir(c.state, func(name string, d fs.DirEntry, err error) error { // a file may be about to be renamed
		to := next.state + strings.TrimPrefix(name, c.state)
		switch {
		case err != nil:
			return nil //nolint:nilerr // it is gone
		case d.IsDir():
			return os.MkdirAll(to, 0o700)
		}
		text, err := os.ReadFile(name)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return errors.Join(err, os.WriteFile(to, text, 0o600))
	})
	c.interrupt()
	c.interrupt()
	return next
}

func (c *controller) interrupt() { c.Signal(os.Interrupt) }

// upgrade begins the upgrade.
func (c *controller) upgrade(more ...string) (int, string) {
	return c.runbook("apply", append([]string{"--auto-approve"}, more...)...)
}

// runbook plans or applies the upgrade.
func (c *controller) runbook(verb string, more ...string) (int, string) {
	name := "rolling_upgrade"
	if c.w.shape.major() {
		name = "major_upgrade"
	}
	args := []string{verb, name, "-i", c.w.path("site.hcl")}
	if !slices.ContainsFunc(c.w.shape.args, func(a string) bool { return strings.HasPrefix(a, "return_within=") }) {
		args = append(args, "--arg", "return_within=8m")
	}
	for _, a := range c.w.shape.args {
		args = append(args, "--arg", a)
	}
	if c.w.shape.events {
		args = append(args, "--json", "-vv")
	}
	return c.run(append(args, more...)...)
}

const (
	done        = 0
	nothingDone = 1
	nothingToGo = 3 // there is no run to go on with
	partly      = 5
	refused     = 6
	interrupted = 130
)

// resume goes on with the run, or begins anew where nothing was begun.
func (c *controller) resume(args ...string) (int, string) {
	code, out := c.run(append([]string{"resume", "--auto-approve"}, args...)...)
	if code != nothingToGo {
		return code, out
	}
	again, more := c.upgrade(args...)
	return again, out + more
}

// pending are the temporary changes that the journal knows as being in place.
func (c *controller) pending() []event.Pending {
	left, err := (&journal.Store{Dir: c.state}).Pending()
	require.NoError(c.w.t, err)
	return left
}
