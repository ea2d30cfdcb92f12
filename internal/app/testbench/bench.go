package testbench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/app/labsite"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/lua/luatest"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/pxrun/pxrun/runbooks"
)

// Speeds of a test's lab. Nobody is late when pxrun says nothing to it, so that its time may fly then.
const (
	DefaultSpeed = 60
	idleSpeed    = 2000
)

// bench builds the labs of one test, and closes them.
type bench struct {
	runner *Runner
	dir    string   // of this test alone
	folder string   // of the test's file
	sites  []string // those of the runner, as absolute paths

	mu   sync.Mutex
	labs []*testLab
	last string // what the last command printed
}

// Close takes down all that the test has built.
func (b *bench) Close() error {
	var failed error
	for _, l := range b.labs {
		failed = errors.Join(failed, l.close())
	}
	return errors.Join(failed, os.RemoveAll(b.dir))
}

// notTried says what the labs have not tried, and what they have only because the site assumes it.
func (b *bench) notTried() string {
	var lines []string
	for _, l := range b.labs {
		if l.made == nil {
			continue
		}
		if assumed := l.made.Spec().Assumed; len(assumed) > 0 {
			lines = append(lines, labsite.AssumedNote(assumed))
		}
		list, _ := l.made.NotTried(0)
		lines = append(lines, labsite.NotTriedNotes(list)...)
	}
	return strings.Join(lines, "\n")
}

// place is a path as a test has written it.
func (b *bench) place(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(b.folder, path)
}

// testLab is a lab of a test.
type testLab struct {
	bench   *bench
	dir     string            // of this lab alone
	environ map[string]string // variables that its commands have besides
	made    *lab.Lab
	paths   []string // of its site
	doc     *runbooks.Document
	end     func() // closes made
	kept    *Sandbox
	net     Network
	env     lua.Environment
	tasks   int
}

// Build makes a lab: the machines of the site, grown to a cluster that has been there for long.
func (b *bench) Build(ctx context.Context, o luatest.Options) (luatest.Lab, error) {
	b.mu.Lock()
	l := &testLab{bench: b, dir: filepath.Join(b.dir, fmt.Sprint(len(b.labs))), environ: map[string]string{}}
	b.labs = append(b.labs, l)
	b.mu.Unlock()
	if err := os.Mkdir(l.dir, 0o700); err != nil {
		return nil, err
	}
	maps.Copy(l.environ, o.Env)
	for name, value := range o.Vars {
		l.environ["PXRUN_VAR_"+name] = luatest.Word(value)
	}
	if err := l.build(ctx, o); err != nil {
		return nil, err
	}
	l.end = closeWith(ctx, l.made)
	access, err := l.made.Access(filepath.Join(l.dir, "lab"))
	if err != nil {
		return nil, err
	}
	l.kept = &Sandbox{Access: access, pace: newPace(l.made, b.runner.Speed, idleSpeed)}
	l.kept.Clock = l.clock(l.kept.pace)
	if l.net, err = b.runner.Program.Connect(ctx, l.process(l.kept, &commandOutput{}), l.doc); err != nil {
		return nil, err
	}
	var cluster *inventory.Cluster
	if len(l.doc.Site.Clusters) == 1 {
		cluster = l.doc.Site.Clusters[0]
	}
	l.env = scripts.Reach(l.doc.Site, cluster, l.net.Conn, l.advance)
	l.env.Now = l.kept.Clock.Now
	return l, nil
}

func (l *testLab) close() error {
	var failed error
	if l.net != nil {
		failed = l.net.Close()
	}
	if l.end != nil {
		l.end()
	}
	return failed
}

// closeWith closes a lab when ctx ends, so that whatever waits for it does, too. end closes it, or waits until that is done.
func closeWith(ctx context.Context, made *lab.Lab) (end func()) {
	closed := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(closed)
		made.Close()
	})
	return func() {
		if stop() {
			made.Close()
			return
		}
		<-closed
	}
}

// process is that of a command on this lab, with a state folder of its own.
func (l *testLab) process(to *Sandbox, out *commandOutput) Process {
	env := map[string]string{
		"PXRUN_STATE_DIR": filepath.Join(l.dir, "state"), "SSH_AUTH_SOCK": "", "LC_ALL": "C.UTF-8", "TERM": "dumb",
	}
	maps.Copy(env, l.environ)
	return Process{Env: env, Output: out, Sandbox: to}
}

// commandOutput is what a command writes to both of its streams.
type commandOutput struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *commandOutput) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *commandOutput) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// Environment is what the test's own functions reach.
func (l *testLab) Environment() lua.Environment { return l.env }

// Command runs a command line as the program does, kept to the lab. Files are looked for beside the test.
func (l *testLab) Command(ctx context.Context, words []string) (luatest.Outcome, error) {
	if len(words) == 0 {
		return luatest.Outcome{}, errors.New("no command was specified")
	}
	line := words[:1:1]
	for _, path := range l.paths {
		line = append(line, "-i", path)
	}
	for i, word := range words[1:] {
		if word == "--" {
			line = append(line, words[1+i:]...)
			break
		}
		if _, err := os.Stat(l.bench.place(word)); err == nil && !strings.HasPrefix(word, "-") {
			word = l.bench.place(word)
		}
		line = append(line, word)
	}
	var out commandOutput
	var heard listener
	kept := *l.kept
	kept.Heard = heard.hear
	code := l.bench.runner.Program.Run(ctx, l.process(&kept, &out), line)
	l.bench.mu.Lock()
	defer l.bench.mu.Unlock()
	l.bench.last = out.String()
	if ctx.Err() != nil {
		return luatest.Outcome{}, context.Cause(ctx)
	}
	return heard.outcome(code, out.String()), nil
}

// AddFault plans a fault, or makes it happen.
func (l *testLab) AddFault(_ context.Context, f luatest.Fault) (luatest.Planned, error) {
	planned := lab.Fault{Kind: f.Kind, Target: f.Host, Value: f.Value, Match: f.Match, Phase: f.Phase, Nth: f.Nth, Every: f.Every, Chance: f.Chance, After: f.After}
	planned.Package = f.Package
	if err := labsite.CheckFault(&planned, l.bench.runner.Sites); err != nil {
		return nil, err
	}
	id, err := l.made.AddFault(planned)
	if err != nil {
		return nil, err
	}
	return &testFault{l.made, id}, nil
}

// testFault is a fault of a test.
type testFault struct {
	lab *lab.Lab
	id  int
}

// Hits is how often it has happened.
func (f *testFault) Hits() int {
	for _, one := range f.lab.Faults() {
		if one.ID == f.id {
			return one.Hits
		}
	}
	return 0
}

// Clear takes it away.
func (f *testFault) Clear() error { return f.lab.ClearFault(f.id) }

// AddGuest puts a guest on a node.
func (l *testLab) AddGuest(ctx context.Context, t map[string]lua.Value) error {
	g, err := testGuest(t)
	if err != nil {
		return err
	}
	if g.HA != nil {
		return fmt.Errorf("%d: to add this guest to HA, use ha-manager add or the module ha_resource", g.Spec.ID)
	}
	return l.made.AddGuest(ctx, g.Node, g.Spec)
}

// Power switches a machine.
func (l *testLab) Power(host string, on bool) error {
	m := l.made.Machine(host)
	switch {
	case m == nil:
		return fmt.Errorf("the lab has no host %q; it has %s", host, labsite.HostNames(l.made.Spec()))
	case on:
		m.PowerOn()
	default:
		m.PowerOff()
	}
	return nil
}
