package lab

import (
	"fmt"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/lab/machine"
)

const (
	setupPhase     = "apt:setup"
	installedPhase = "apt:installed"
	restoredPhase  = machine.RestoredPhase
)

// tie binds a fault to the bad version of a package. A nil tie holds everywhere.
type tie struct {
	name, bad string
	good      map[string]string         // by host: the version when the fault was added
	undo      map[string][]func() error // by host; guarded by faults.mu
}

func (l *Lab) newTie(text string) (*tie, error) {
	name, bad, exact := strings.Cut(text, "=")
	if name == "" || (exact && bad == "") {
		return nil, fmt.Errorf("invalid package %q: use NAME or NAME=VERSION", text)
	}
	t := &tie{name: name, bad: bad, good: map[string]string{}, undo: map[string][]func() error{}}
	for _, h := range l.all() {
		if p, ok := h.machine.Installed(name); ok {
			t.good[h.spec.Name] = p.Version
		}
	}
	if len(t.good) == 0 && !exact {
		return nil, fmt.Errorf("no host has the package %q; write NAME=VERSION for a new one", name)
	}
	return t, nil
}

// holds reports whether a host has the bad version.
func (t *tie) holds(l *Lab, host string) bool {
	if t == nil {
		return true
	}
	h := l.net.host(host)
	if h == nil {
		return false
	}
	p, installed := h.machine.Installed(t.name)
	if t.bad != "" {
		return installed && p.Version == t.bad
	}
	return installed && p.Version != t.good[host]
}

// keep notes an undo for the time when the bad version leaves a host, and returns it in a form that runs only once.
func (t *tie) keep(host string, undo func() error) func() error {
	if t == nil {
		return undo
	}
	undo = sync.OnceValue(undo)
	t.undo[host] = append(t.undo[host], undo)
	return undo
}

// untie ends the symptoms of versions that a host no longer has. A broken script is gone before the next version's script runs.
func (l *Lab) untie(host, phase string) {
	var undos []func() error
	l.faults.mu.Lock()
	for _, p := range l.faults.list {
		if (phase != setupPhase || p.Kind == "apt-broken") && !p.tie.holds(l, host) {
			undos = append(undos, p.tie.undo[host]...)
			delete(p.tie.undo, host)
			delete(p.calls, host)
		}
	}
	l.faults.mu.Unlock()
	for _, undo := range undos {
		_ = undo() // ClearFault reports it
	}
}

// phase is the one that triggers the fault, or "".
func (p *planned) phase() string {
	switch {
	case p.tie == nil || p.Phase != "" || p.Match != "":
		return p.Phase
	case p.Kind == "apt-broken": // once the package is installed, its script can no longer fail
		return setupPhase + ":" + p.tie.name
	}
	return installedPhase + ":" + p.tie.name
}

// victim is the host that the fault strikes when it is triggered on one.
func (p *planned) victim(host string) string {
	if p.tie != nil {
		return host
	}
	return p.Target
}

// isSymptom reports whether the fault happens beside what triggers it, which neither waits for it nor fails of it.
func (p *planned) isSymptom() bool {
	afterwards := p.Phase == "boot:done" || strings.HasPrefix(p.Phase, "guest:arrived")
	return afterwards || (p.tie != nil && !faultKinds[p.Kind].inProgram)
}

func (l *Lab) showSymptom(p *planned, host string) {
	show := func() {
		select {
		case <-p.gone:
		default:
			if p.tie.holds(l, host) {
				_ = l.strike(l.ctx, p, p.victim(host)) // a fault that cannot happen shows no hits
			}
		}
	}
	if p.After == 0 && !faultKinds[p.Kind].inProgram {
		show()
		return
	}
	l.clock.AfterFunc(p.After, show)
}
