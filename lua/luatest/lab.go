package luatest

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/lua"
)

// Bench builds the labs of one test. Who made it closes them.
type Bench interface {
	Build(ctx context.Context, o Options) (Lab, error)
}

// Options say what a lab is made of: the arguments of the function lab.
type Options struct {
	// Nodes is how many nodes a cluster without a site has; 0 is the cluster of the site.
	Nodes int
	// Site and Snapshot are paths as the test has written them.
	Site, Snapshot string
	Fresh          bool
	PVE            string
	Ceph           bool
	// QDevice is the host that is the arbiter, "" for none.
	QDevice string
	// Guests are tables as the function lab takes them.
	Guests  []map[string]lua.Value
	Files   map[string]string
	Updates []string
	Vars    map[string]lua.Value
	Env     map[string]string
	Seed    int
}

// Lab is a simulated cluster, and what a test does to it.
type Lab interface {
	// Environment is what scripts reach there: hosts, cluster and clock.
	Environment() lua.Environment
	// Command runs a command line of pxrun against the lab. An exit status is no error.
	Command(ctx context.Context, words []string) (Outcome, error)
	// Task applies one task, or plans it.
	Task(ctx context.Context, t Task) (Outcome, error)
	AddFault(ctx context.Context, f Fault) (Planned, error)
	AddGuest(ctx context.Context, guest map[string]lua.Value) error
	Power(host string, on bool) error
}

// Outcome is how a command ended.
type Outcome struct {
	Exit   int
	Output string
	// Changes are those that were made, or planned, as "pve1: create file /etc/motd".
	Changes  []string
	Readings []Reading
}

// Reading is what a gate saw.
type Reading struct {
	Host, Gate, Saw string
	Open            bool
}

// Task is a task that stands in no file.
type Task struct {
	Module string
	Args   map[string]lua.Value
	// Hosts are names; none leaves it to the cluster.
	Hosts []string
	Plan  bool
}

// Fault is something that is to go wrong, as `pxrun lab fault add` has it.
type Fault struct {
	Kind, Host, Value, Match, Phase string
	Nth                             int
	Every                           bool
	Chance                          float64
	After                           time.Duration
	Package                         string
}

// Planned is a fault in a lab.
type Planned interface {
	// Hits is how often it has happened.
	Hits() int
	Clear() error
}
