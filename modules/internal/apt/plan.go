package apt

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// The states that a request may want.
const (
	Present = "present"
	Latest  = "latest"
	Absent  = "absent"
)

// Request is what is wanted of packages on a host.
type Request struct {
	Names []string // Debian packages, without version or architecture
	State string   // Present, Latest or Absent
	// Versions are the exact ones that some of the packages are to have, with Present.
	Versions map[string]string
	// File is a .deb file on the host to install from. Names and Versions then have only its package.
	File string
	// UpdateCache refreshes the lists first when something may have to be installed and they are old.
	UpdateCache bool
	// Purge, with Absent, deletes the configuration too, also of packages that were removed before.
	Purge bool
	// Judge, if set, may refuse what apt would do.
	Judge func(ctx context.Context, t module.Target, gate string, e Effects) error
}

// refuse says no to effects that take the node apart, or that Judge does not accept.
func (r Request) refuse(ctx context.Context, t module.Target, host, gate string, e Effects) error {
	if refusal := e.Refuse(host, gate); refusal != nil {
		if err := accept.Essential(t, strings.Join(e.nodePackages(), ":"), refusal); err != nil {
			return err
		}
	}
	if err := r.guard(ctx, t, host, gate, e); err != nil || r.Judge == nil {
		return err
	}
	return r.Judge(ctx, t, gate, e)
}

// Plan compares and returns the one change that is needed, or none. The refusals are those of a node that apt would take
// apart and of a dpkg that was interrupted. A package that the lists do not know is an error, unless they will be fresh,
// or an earlier task of the plan works on the host, when it is a forecast.
func Plan(ctx context.Context, t module.Target, host string, r Request) ([]module.Change, error) {
	have, err := Read(ctx, t, host, r)
	if err != nil {
		return nil, err
	}
	todo, asListed := decide(have, r), r
	asListed.UpdateCache = false // that the lists are old is no drift
	// Lists that cannot be refreshed do not know the latest version, however young a failed attempt has left them.
	latest := r.State == Latest && r.UpdateCache
	if len(todo.names) == 0 && latest {
		coming, err := judgeUnpaid(ctx, t, host, work{names: r.Names}.summary(r), true)
		if coming != "" { // there is no change to carry the doubt
			t.Warn(host, "the latest versions cannot be determined without a subscription, so the run may refuse this task; "+coming)
		}
		return nil, err
	}
	if len(todo.names) == 0 || t.Situation().Comparing && len(decide(have, asListed).names) == 0 {
		return nil, nil
	}
	if have.Interrupted {
		return nil, &module.Refusal{
			Host: host, Gate: todo.summary(r), Saw: "dpkg was interrupted, and packages are half configured", Want: "a consistent package database",
			Look: "dpkg --audit", Fix: "check which installation was interrupted, then run dpkg --configure -a",
		}
	}
	coming := ""
	if r.UpdateCache && r.State != Absent {
		if coming, err = judgeUnpaid(ctx, t, host, todo.summary(r), todo.refresh || latest); err != nil {
			return nil, err
		}
	}
	c := module.Change{
		ID: host + "/" + todo.verb, Host: host, Summary: todo.summary(r), Action: todo.action(r),
		Before: have.versionsOf(todo.names, r.State == Absent), After: todo.wanted, Varies: true, Predicted: coming,
		Apply: func(ctx context.Context, t module.Target) error { return todo.apply(ctx, t, host, r) },
	}
	if r.State != Absent {
		names := forecast.Packages{}
		for _, name := range todo.names {
			names[name] = cmp.Or(r.Versions[name], have.Policy[name].Candidate)
		}
		c.Intent = names
		forecast.Add(&c, forecast.Installs)
		if replaced := lists.Filter(todo.names, func(name string) bool { return have.Installed[name] != "" }); len(replaced) > 0 {
			c.Impact.Lasting = []string{"the new version of " + strings.Join(replaced, ", ") + ", unless a repository still has the old version"}
		}
	}
	effects, err := simulate(ctx, t, host, todo)
	earlier := forecast.Of(t)
	switch {
	case err == nil:
		if err := r.refuse(ctx, t, host, c.Summary, effects); err != nil {
			return nil, err
		}
		c.After, c.Risk = effects.Shown(todo.wanted), effects.readRisk(ctx, t, host)
	case todo.refresh, earlier.On(host).AnyFor(forecast.Need{Thing: forecast.Package}),
		earlier.Awaits(forecast.Sources | forecast.Files | forecast.Opaque):
		// The lists may know more once they are fresh, or an earlier task has added to them.
		c.Predicted = cmp.Or(coming, "some packages are not in the package lists yet")
	default:
		return nil, err
	}
	if name, found := effects.rebootCause(todo.names); found {
		forecast.Add(&c, forecast.RebootCause(name))
	}
	if r.Purge {
		c.Risk = module.RiskDestructive
	}
	return []module.Change{c}, nil
}

// work is what apt has to do.
type work struct {
	verb    string // install, remove or purge
	names   []string
	unknown []string // those of the names that dpkg does not have
	file    string
	refresh bool
	wanted  map[string]any
	// versions are the exact ones that are asked for. replaces says that one takes the place of another.
	versions map[string]string
	replaces bool
}

// words name the packages to apt.
func (w work) words() []string {
	if w.file != "" {
		return []string{w.file}
	}
	return lists.Map(w.names, func(name string) string { return strings.TrimSuffix(name+"="+w.versions[name], "=") })
}

// decide compares. With state latest and old lists it can't know what the newest version is: refreshing is part of the
// work then.
func decide(have State, r Request) work {
	w := work{verb: "install", wanted: map[string]any{}, versions: r.Versions, file: r.File}
	if r.Purge {
		w.verb = "purge"
	} else if r.State == Absent {
		w.verb = "remove"
	}
	stale := r.UpdateCache && have.Stale()
	for _, name := range r.Names {
		version, installed := have.Installed[name]
		switch {
		case r.State == Absent && (installed || have.Unfinished[name] != ""), r.Purge && slices.Contains(have.Residual, name):
			w.wanted[name] = nil
		case r.State == Absent:
			continue
		case !installed:
			w.wanted[name] = orNewest(cmp.Or(r.Versions[name], have.Policy[name].Candidate))
			if have.Unfinished[name] == "" {
				w.unknown = append(w.unknown, name)
			}
		case r.Versions[name] != "" && r.Versions[name] != version:
			w.wanted[name], w.replaces = r.Versions[name], true
		case r.State == Latest && stale:
			w.wanted[name] = "the newest"
		case r.State == Latest && have.Policy[name].Candidate != "" && have.Policy[name].Candidate != version:
			w.wanted[name] = have.Policy[name].Candidate
		default:
			continue
		}
		w.names = append(w.names, name)
	}
	w.refresh = stale && r.State != Absent && len(w.names) > 0
	return w
}

func orNewest(version string) string { return cmp.Or(version, "the newest") }

func (w work) action(r Request) module.Action {
	switch {
	case r.State == Absent:
		return module.Delete
	case r.State == Latest, w.replaces:
		return module.Update
	}
	return module.Create
}

func (w work) summary(r Request) string {
	verb := w.verb
	if r.State == Latest {
		verb = "upgrade to the latest version:"
	}
	text := verb + " " + strings.Join(w.words(), ", ")
	if w.refresh {
		text = "refresh the package lists, " + text
	}
	return text
}

// apply refreshes the lists, looks again at what apt would do, and has it done as a job that outlives the connection:
// a dpkg that is cut off leaves the host half configured.
func (w work) apply(ctx context.Context, t module.Target, host string, r Request) error {
	if w.refresh {
		if _, err := Refresh(ctx, t, host); err != nil {
			return err
		}
	}
	effects, err := simulate(ctx, t, host, w)
	if err != nil {
		return err
	}
	if err := r.refuse(ctx, t, host, w.verb+" "+strings.Join(w.names, ", "), effects); err != nil {
		return err
	}
	options := []string{
		"-y", "-q", "-o", "Dpkg::Options::=--force-confdef", "-o", "Dpkg::Options::=--force-confold", "-o", lockTimeout,
	}
	if len(w.versions) > 0 {
		options = append(options, "--allow-downgrades")
	}
	c := Get(slices.Concat(options, []string{w.verb}, w.words())...)
	_, err = Job(ctx, t, host, "package-"+fingerprint(c), c)
	return err
}
