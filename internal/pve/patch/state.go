package patch

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Package is a pending or installed change of a package.
type Package struct {
	Name string `json:"name"`
	// From is "" for a new package, and To for a removed one.
	From     string `json:"from,omitempty"`
	To       string `json:"to,omitempty"`
	Security bool   `json:"security,omitempty"`
}

// Names returns the names of packages, each once.
func Names(packages []Package) []string {
	return lists.SortedSet(lists.Map(packages, func(p Package) string { return p.Name }))
}

func sorted(packages []Package) []Package {
	slices.SortFunc(packages, func(a, b Package) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.To, b.To), strings.Compare(a.From, b.From))
	})
	return slices.Compact(packages)
}

// Pending are the available updates. Each is in one list, and the lists are sorted by name.
type Pending struct {
	// Updates are what an installation would install.
	Updates []Package
	// Held are held by the admin, or wait for such a package. Phased wait for their turn in the distribution's roll-out.
	Held, Phased []Package
	// KeptBack need a removal, or a package that is not available.
	KeptBack []Package
}

// All returns the packages of all four lists.
func (p Pending) All() []Package {
	return sorted(slices.Concat(p.Updates, p.Held, p.Phased, p.KeptBack))
}

// State is what a machine knows about its updates.
type State struct {
	Manager Manager
	Pending
	// Unreadable says why Pending is unknown, or is nil. A machine without package lists is unreadable.
	Unreadable *Obstacle
	// Hazard says why the updates must not be installed, or is nil: they belong to another release, or do not fit.
	// Status does not check the space.
	Hazard *Obstacle
	// KnowsSecurity is false if the package manager does not mark security updates.
	KnowsSecurity bool
	// ListAge is the age of the package lists, by the machine's clock. HasLists is false if they were never fetched.
	ListAge  time.Duration
	HasLists bool
	// Repositories shows lists that are missing or left behind. Only Status reads it: a refresh fails for such a repository.
	Repositories Repositories
	// AwaitsRefresh says that this run has not yet tried to refresh the lists, and RefreshFailed that its last try has failed.
	AwaitsRefresh, RefreshFailed bool
	// Current says that this run has refreshed the lists, and that Pending is complete.
	Current bool
	// Unfinished names the packages that are half installed. An installation repairs them.
	Unfinished []string
	// Begun says that an installation has begun, and is not verified.
	Begun bool
	Restarts
	// PatchedAt is the time of the last verified patching, or zero.
	PatchedAt time.Time
}

// ParseStatus reads the answer to Status. Check State.Unreadable before using the counts.
func ParseStatus(r transport.Result) (State, error) {
	a, err := parseAnswer(r, false)
	if err != nil {
		return State{}, err
	}
	return a.state(""), nil
}

// ParseState reads the answer to Inspect or Refresh for a run. After a failed Refresh it returns an *Obstacle, and also the state.
func ParseState(r transport.Result, run string) (State, error) {
	a, err := parseAnswer(r, true)
	if err != nil {
		return State{}, err
	}
	if a.has("refresh") && !a.succeeded("refresh") {
		return a.state(run), a.obstacle("refresh", DeadRepository)
	}
	return a.state(run), nil
}

func (a answer) state(run string) State {
	s := State{
		Manager: Manager(a.facts["manager"]), KnowsSecurity: a.manager.knowsSecurity, Begun: a.facts["begun"] != "",
		Restarts: a.restarts(), PatchedAt: seconds(a.facts["patched"]), Repositories: ParseRepositories(a.sections["repositories"]),
	}
	var newest time.Time
	for line := range strings.Lines(a.sections["lists"]) {
		if at := seconds(line); at.After(newest) {
			newest, s.HasLists, s.ListAge = at, true, max(seconds(a.facts["now"]).Sub(at), 0)
		}
	}
	installed := a.manager.installed(a.sections["packages"])
	s.Unfinished = unfinished(installed)
	switch {
	case !a.succeeded("packages"):
		s.Unreadable = a.obstacle("packages", Unresolved)
	case !s.HasLists:
		s.Unreadable = &Obstacle{Unresolved, "it has no package lists"}
	case a.has("repositories") && !a.succeeded("repositories"):
		s.Unreadable = a.obstacle("repositories", Unresolved)
	default:
		p, failure := a.manager.pending(a, installed)
		s.Pending, s.Unreadable = Pending{sorted(p.Updates), sorted(p.Held), sorted(p.Phased), sorted(p.KeptBack)}, failure
		s.Hazard = cmp.Or(a.otherRelease(s.Pending), a.lackOfSpace(s.Updates))
	}
	refreshedBy, failure, _ := strings.Cut(a.facts["refreshed"], " ")
	s.AwaitsRefresh = run == "" || refreshedBy != run
	s.RefreshFailed = !s.AwaitsRefresh && failure != ""
	s.Current = !s.AwaitsRefresh && !s.RefreshFailed && s.Unreadable == nil
	return s
}

// NeedsInstallation reports whether the package manager has work to do, or its earlier work is not verified.
func (s State) NeedsInstallation() bool {
	return len(s.Updates) > 0 || len(s.Unfinished) > 0 || s.Begun
}

// Shortfall returns the *Obstacle that keeps a machine from counting as patched although Updates are installed, or nil.
// Ask for it after the installation, or if none is needed.
func (s State) Shortfall() error {
	switch {
	case s.RefreshFailed:
		return &Obstacle{DeadRepository, obstacleTitles[DeadRepository]}
	case s.Unreadable != nil:
		return s.Unreadable
	case len(s.KeptBack) > 0:
		return &Obstacle{KeptBack, string(s.Manager) + " keeps back " + humanize.Few(Names(s.KeptBack), 8)}
	}
	return nil
}
