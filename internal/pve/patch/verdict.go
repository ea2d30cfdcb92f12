package patch

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
)

// ErrBroken marks a failure that the package manager, a service or a check has reported. A machine that does not answer has reported none.
var ErrBroken = errors.New("the machine is not healthy")

// ErrSettling marks a machine in which nothing is wrong, but whose services have not yet run for long enough.
// A caller whose time is up should keep watching while it gets this error, for at most LongestSettling.
var ErrSettling = errors.New("the services are being watched")

const (
	// Settling is how long a broken service may run before it fails. Each automatic restart adds as much, up to LongestSettling.
	Settling        = 15 * time.Second
	LongestSettling = 3 * Settling
)

// Disturbed reports whether the machine has booted, or a service's state, main process or invocation has changed since the baseline.
func (o Observation) Disturbed() bool {
	for _, all := range []Services{o.Before, o.Now} {
		for name := range all {
			if !o.Before[name].isSame(o.Now[name]) {
				return true
			}
		}
	}
	return o.Rebooted
}

func (s Service) isSame(other Service) bool {
	if s.isDown() && other.isDown() {
		return true
	}
	return s.Phase == other.Phase && s.Instance == other.Instance && s.Restarts == other.Restarts
}

func (s Service) isDown() bool { return s.Phase == Stopped || s.Phase == Removed }

// Watch gives the verdict on a machine from a series of observations. The zero value is ready. Use a new one after a reboot.
type Watch struct {
	began time.Time
	seen  map[string]history
}

// history is what a Watch knows about a service.
type history struct {
	last Service
	// since is the time of the last change, and restarts counts the automatic restarts since the baseline.
	since    time.Time
	restarts int
	// hasRelapsed says that one of those restarts has happened during the watch.
	hasRelapsed bool
}

// Judge returns nil if the machine is healthy. Call it every few seconds until it does, or until the machine's time is up.
// The last error is then the verdict. No error is final before that: a failed service may be started again.
//
//   - ErrBroken: a package is half installed, or a service that was active has failed, has stopped, or keeps restarting.
//   - ErrSettling: all is well so far.
//   - Any other error: a service is still starting, or was removed. That justifies no rollback.
//
// If the machine is not Disturbed, the first observation is enough.
func (w *Watch) Judge(o Observation, now time.Time) error {
	if w.seen == nil {
		w.began, w.seen = now, map[string]history{}
	}
	var findings []error
	if len(o.Unfinished) > 0 {
		findings = append(findings, fmt.Errorf("%w: the installation of %s is not finished", ErrBroken, humanize.Few(o.Unfinished, 8)))
	}
	successors := o.successors()
	var isReplaced bool
	for _, name := range slices.Sorted(maps.Keys(o.Before)) {
		old := o.Before[name]
		name, present := o.Now.find(name)
		switch {
		case old.Phase != Active:
		case present.isDown() && o.mayStop(old, present):
		case present.Phase == Removed && len(successors) > 0:
			isReplaced = true
		default:
			findings = append(findings, w.judgeService(name, old, present, o.Rebooted, now))
		}
	}
	if isReplaced {
		for _, name := range successors {
			findings = append(findings, w.judgeService(name, Service{}, o.Now[name], o.Rebooted, now))
		}
	}
	if o.Disturbed() && now.Sub(w.began) < Settling {
		findings = append(findings, ErrSettling)
	}
	return gravest(findings)
}

// mayStop reports whether a service that was active need not run now.
func (o Observation) mayStop(old, present Service) bool {
	startsAtBoot := (old.Enabled || present.Wanted) && !present.Skipped
	return old.OnDemand || present.OnDemand || o.Rebooted && !startsAtBoot
}

// successors are the enabled services that have been started since the baseline. One of them may be a removed service under a new name.
func (o Observation) successors() (names []string) {
	for name, s := range o.Now {
		if s.Enabled && !s.isDown() && o.Before[name].isDown() {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (w *Watch) judgeService(name string, old, present Service, rebooted bool, now time.Time) error {
	h, isKnown := w.seen[name]
	if !isKnown && !rebooted {
		h.last = old
	}
	if !h.last.isSame(present) {
		h.since = now
	}
	if h.restarts += present.Restarts; present.Restarts >= h.last.Restarts {
		h.restarts -= h.last.Restarts
	}
	h.hasRelapsed = h.hasRelapsed || isKnown && present.Restarts > h.last.Restarts
	h.last = present
	w.seen[name] = h
	isCalm := present.Phase == Active && now.Sub(h.since) >= min(Settling*time.Duration(1+h.restarts), LongestSettling)
	switch {
	case present.Phase == Failed:
		return fmt.Errorf("%w: %s has failed", ErrBroken, name)
	case present.Phase == Stopped:
		return fmt.Errorf("%w: %s no longer runs", ErrBroken, name)
	case present.Phase == Removed:
		return fmt.Errorf("%s was removed, and no new service has started", name)
	case isCalm, old.Loops, old.OnDemand && present.Phase == Active && h.restarts == 0:
		return nil
	case h.restarts > 1 && (present.Phase != Active || h.hasRelapsed && now.Sub(h.since) < Settling):
		return fmt.Errorf("%w: %s keeps restarting", ErrBroken, name)
	case present.Phase != Active: // A database may need long for its recovery.
		return fmt.Errorf("%s is still starting", name)
	}
	return fmt.Errorf("%w: %s has just started", ErrSettling, name)
}

// gravest returns the first of the findings that weigh most, or nil.
func gravest(findings []error) error {
	weight := func(err error) int {
		switch {
		case err == nil:
			return 0
		case errors.Is(err, ErrSettling):
			return 1
		case errors.Is(err, ErrBroken):
			return 3
		}
		return 2
	}
	return slices.MaxFunc(append(findings, nil), func(a, b error) int { return cmp.Compare(weight(a), weight(b)) })
}
