package controller

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// Controller runs runbooks and keeps their journals. One value serves one invocation.
type Controller struct {
	// StateDir gives the folder of the journals. It is not called by operations that need none.
	StateDir func() (string, error)
	Modules  module.Registry
	Secrets  *secret.Redactor
	// Environ and Home are what a site's files can see of the machine.
	Environ []string
	Home    string
	// Version identifies the build in records. Release is compared with a site's required version; it is "" for an
	// unreleased build.
	Version, Release string
	// Owner names this controller in leases and records: user@host.
	Owner string
	// Flags is appended to each command that a message suggests. Example: " --state-dir /srv/pxrun".
	Flags string
	// InTest marks a controller inside a test: Connect never reaches real hosts, and nobody is notified.
	InTest bool

	// Connect prepares the connections to a site's hosts.
	Connect func(ctx context.Context, doc *runbooks.Document, r Request, warn func(string)) (Network, error)
	// ExpectKeyLogins is called with the hosts that have accepted an SSH key before. If such a host refuses the key while it
	// boots, the user must not be asked for a password. It may be nil.
	ExpectKeyLogins func(hosts []string)
	// IsLabRunning reports whether the lab of a site is still there.
	IsLabRunning func(ctx context.Context, doc *runbooks.Document) bool
	// Labs lists the IDs of the labs that run now. It may be nil.
	Labs func() []string

	// Send delivers notifications and pings; nil means notify.Send and notify.Ping.
	Send notify.Sender

	View View
	// WarnAlways shows a warning even if the View prints only JSON. If it is nil, View.Warn is used.
	WarnAlways func(text string)
	// ShowResume shows the decisions of a resume that has no plan to show. It may be nil.
	ShowResume func(items []resume.Item) error
	// OnApproval may be nil.
	OnApproval func(*engine.Plan)
	// Prompter and AskSecret are nil when nobody can be asked.
	Prompter  Prompter
	AskSecret func(ctx context.Context, question string) (string, error)

	// Detach moves the process into the background when a run begins its work; nil for runs in the foreground. No event is
	// emitted during the call. From then on, the user controls the run with other commands, such as `pxrun approve`.
	Detach func(run *journal.Run) error

	// Boot resumes a run that reboots this machine; nil if that is not possible. If Supervised is true, the service that
	// started this process resumes the run instead.
	Boot       Boot
	Supervised bool

	// Now gives the time for events and records.
	Now func() time.Time
	// Clock is the engine's clock. Jobs runs background jobs on hosts. The zero values of both use the system's time.
	Clock engine.Clock
	Jobs  detach.Runner
	// PollPause is that of engine.Config.
	PollPause time.Duration

	// LoadCache is nil unless the site is loaded for each of several clusters.
	LoadCache *LoadCache
	// sharedLoader loads the site while ReadMany reads several clusters. A run reads the files anew, and so sees an edit.
	sharedLoader func([]string, runbooks.Options) (*runbooks.Document, diag.List)
}

// Network reaches the hosts of a site.
type Network interface {
	// Dial makes a connection for the engine, which traces and closes it.
	Dial(ctx context.Context, h inventory.Host) (transport.Conn, error)
	// Open makes a connection for work outside the engine. The caller closes it.
	Open(ctx context.Context, h inventory.Host) (transport.Conn, error)
	// Conn is like Open, but each host has one connection, which lasts until Close.
	Conn(ctx context.Context, host string) (transport.Conn, error)
	Close() error
}

// View shows what happens. Events are redacted already; all other texts are for the View to redact.
type View interface {
	// Report receives the events of a run. run is nil if nothing is recorded.
	Report(run *journal.Run) event.Sink
	// Suspend pauses the report's output while f prints or asks something.
	Suspend(f func() error) error
	Plan(p *engine.Plan) error
	Problems(problems diag.List) error
	// Info and Warn show a line that belongs to no run. Several goroutines may call them.
	Info(text string)
	Warn(text string)
}

// Prompter asks a person.
type Prompter interface {
	Confirm(ctx context.Context, question string) (bool, error)
	// ConfirmShown asks about something that the person must have seen, such as a host key. It discards earlier input.
	ConfirmShown(ctx context.Context, question string) (bool, error)
	// WorkDone waits until the person confirms that manual work on a host is done. It returns false if it cannot ask any more.
	WorkDone(ctx context.Context, host string) bool
	// ApprovePlan returns an error unless the plan that was just shown may be applied.
	ApprovePlan(ctx context.Context) error
	// ApproveTask shows the plan of a script's task, and returns an error unless it may be applied. all approves the following ones too.
	ApproveTask(ctx context.Context, p *engine.Plan) (all bool, err error)
	// ChooseOnDoubt shows the doubts of a resume, and returns an error unless the person makes a choice.
	ChooseOnDoubt(ctx context.Context, question *resume.DoubtError) (resume.Choice, error)
	// ChooseRun picks the run to resume.
	ChooseRun(ctx context.Context, unfinished []journal.Info) (string, error)
}

// Store is the state folder's collection of runs.
func (c *Controller) Store() (*journal.Store, error) {
	dir, err := c.StateDir()
	if err != nil {
		return nil, err
	}
	return &journal.Store{Dir: dir, Now: c.Now, Labs: c.Labs}, nil
}
