package lua

import (
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
)

// Environment is what a script may reach. What is nil it may not: the function says so.
type Environment struct {
	// Hosts are all hosts that hosts() chooses from.
	Hosts []Host
	// Excluded are the hosts that the run's selection hides. After each call of hosts(), OnLookup receives the name of one that would have
	// matched if the result is empty, and otherwise "". It may be nil.
	Excluded []Host
	OnLookup func(excluded string)
	// Own reports whether the runbook is for a host. hosts() returns another only if its filter names that host or
	// its cluster. nil means all.
	Own func(Host) bool
	// Variable finds a variable of the site by its name.
	Variable func(name string) (Value, error)
	// Cluster is the cluster of the run; nil if none.
	Cluster Cluster
	// Secret finds a secret by its name.
	Secret func(ctx context.Context, name string) (secret.String, error)
	// Task performs a task of a module; nil where scripts may not. StepOf tells in which step.
	Task func(ctx context.Context, module string, args map[string]Value) (map[string]Value, error)
	// Steps remember what is done; nil where nothing is.
	Steps Steps
	// Undos keep what takes changes back; nil where scripts may register nothing.
	Undos Undos
	// HTTP makes requests; nil where scripts may not.
	HTTP *http.Client
	// InterceptPost, if set, is called instead of sending a request that may change something. If it returns nil, the script gets an
	// empty response.
	InterceptPost func(ctx context.Context, server string) error
	// Send, if set, gets every other request, and sends it by calling send. If it returns nil without that, the script gets an
	// empty response.
	Send func(ctx context.Context, r Request, send func(context.Context) error) error
	// SaveReport writes a file on the controller, and Notify sends a message; nil where scripts may not.
	SaveReport func(ctx context.Context, path, text string) error
	Notify     func(ctx context.Context, subject, body string, to []string) error
	// Now and Sleep are the clock; the real one if they are nil.
	Now   func() time.Time
	Sleep func(ctx context.Context, d time.Duration) error
}

// Host is one host.
type Host interface {
	Name() string
	Address() string
	Cluster() string
	Groups() []string
	Tags() []string
	Vars() map[string]Value
	// Run runs a command. The error is nil whenever it ran to its end, whatever its exit status.
	Run(ctx context.Context, c Command) (Output, error)
	// Read returns a text file; found is false if there is none.
	Read(ctx context.Context, path string) (text string, found bool, err error)
	// Write replaces a file.
	Write(ctx context.Context, f File) error
	// Facts are what expressions of the runbook see as self.facts.
	Facts(ctx context.Context) (map[string]Value, error)
}

// Command is what host:run runs: a program with its arguments, or a script for sh.
type Command struct {
	Argv   []string
	Script string
	// Stdin and the values of Env may be secret.
	Stdin   secret.String
	Env     map[string]secret.String
	Timeout time.Duration
	// Mutates says that it may change the host. A host of a plan refuses it.
	Mutates bool
	// KnownChange is the part of the command that set Mutates although the script declared it read-only.
	KnownChange string
	// Check says that a non-zero exit status is a failure.
	Check bool

	call *replay.Call
}

// Succeed judges how a command has ended, as Check says. In a runbook it records the output of one that has succeeded.
func (c Command) Succeed(ctx context.Context, out Output) error {
	if err := out.Err(); err != nil && c.Check {
		return err
	}
	c.call.Report(ctx, out)
	return nil
}

// Output is how a command ended.
type Output struct {
	Stdout, Stderr string
	Exit           int
}

// Err describes a non-zero exit status; nil for 0.
func (o Output) Err() error {
	if o.Exit == 0 {
		return nil
	}
	return fmt.Errorf("exit %d%s", o.Exit, lastLine(o))
}

// File is what host:write writes.
type File struct {
	Path    string
	Content secret.Text
	Mode    fs.FileMode // 0 leaves it
}

// Cluster is the cluster of the run. The fields of what its methods return are those that Declare names.
type Cluster interface {
	Name() string
	Votes(ctx context.Context) (map[string]Value, error)
	Guests(ctx context.Context) ([]map[string]Value, error)
	// Guest gives methods to one of the results of Guests.
	Guest(fields map[string]Value) Guest
	// API reads a path of the Proxmox VE API.
	API(ctx context.Context, path string, parameters map[string]string) (Value, error)
	// Ceph and HA return nil where there is none.
	Ceph(ctx context.Context) (map[string]Value, error)
	HA(ctx context.Context) (map[string]Value, error)
	Snapshot(ctx context.Context) (map[string]Value, error)
}

// withClock fills in the real clock.
func (e Environment) withClock() Environment {
	if e.Now == nil {
		e.Now = time.Now
	}
	if e.Sleep == nil {
		e.Sleep = wait.Sleep
	}
	return e
}

// sleep waits while the script's other functions may go on.
func (s *session) sleep(env Environment, d time.Duration) error {
	_, err := s.outside(func(ctx context.Context) ([]Value, error) { return nil, env.Sleep(ctx, d) })
	return err
}

// Declare makes the API of an environment.
func Declare(env Environment) *API {
	env = env.withClock()
	api := &API{Funcs: control(env), Classes: []Class{hostClass(), clusterClass(), guestClass(), secretClass()}, env: &env}
	api.Funcs = append(api.Funcs, performing(env)...)
	api.Funcs = append(api.Funcs, undoFuncs(env)...)
	api.Funcs = append(api.Funcs, sites(env)...)
	for _, f := range slices.Concat(data(), regexes(), textFuncs(), reportFormatFuncs()) {
		f.Computes = true
		api.Funcs = append(api.Funcs, f)
	}
	api.Funcs = append(api.Funcs, reportDeliveryFuncs(env)...)
	api.Funcs = append(api.Funcs, listFuncs()...)
	api.Funcs = append(api.Funcs, clock(env)...)
	api.Funcs = append(api.Funcs, web(env)...)
	return api
}
