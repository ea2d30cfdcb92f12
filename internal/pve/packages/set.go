package packages

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve"
)

// StockDir keeps what the installation of a set needs, out of reach of apt-get update and apt-get clean: package lists,
// archives and pins. StockFile has the Digest of the set once all of it is there.
const (
	StockDir  = "/var/cache/pxrun-packages"
	StockFile = StockDir + "/set"
)

// Constraints are what binds the upgrade of one host.
type Constraints struct {
	// Pinned says that the run installs Set and nothing else.
	Pinned bool
	Set    []Change
	// Tested limits an upgrade that is not pinned yet. It may be nil.
	Tested *Tested
}

// Under returns the state as a run with these terms sees it: Upgrade is what is left of the pinned set, or an estimate of the
// upgrade to the tested versions. Offer keeps what apt would do.
func (s State) Under(t Constraints) State {
	offered := len(s.Upgrade.Installs)
	s.Upgrade = s.Boot.Rejected.leaveOut(s.Upgrade)
	s.Terms, s.Offer = t, s.Upgrade
	switch {
	case t.Pinned:
		s.Upgrade, s.Unknown, s.ListAge, s.Policies = s.Boot.Rejected.leaveOut(s.remaining()), "", 0, nil
	case t.Tested != nil:
		s.Terms.Tested = s.fitted(*t.Tested)
		s.untest(s.Terms.Tested)
		if len(s.NotOffered()) > 0 {
			s.ListAge = neverFetched
		}
		s.admitOlder(s.Terms.Tested)
		s.Upgrade, s.Policies = s.estimate(), nil
	case len(s.Upgrade.Installs) == offered:
		return s
	}
	s.Missing = slices.DeleteFunc(slices.Clone(s.Missing), func(a Archive) bool {
		name, _, _ := strings.Cut(a.File, "_")
		_, wanted := s.Upgrade.Find(name)
		return !wanted || s.IsDownloaded()
	})
	return s
}

// remaining is the part of the pinned set that is still to do. Nothing is downgraded, and what was removed stays away.
func (s State) remaining() Simulation {
	left := Simulation{KeptBack: s.Offer.KeptBack}
	for _, c := range s.Terms.Set {
		have, isNew := s.Versions[c.Name], c.From == ""
		switch c.From = have; {
		case c.To == "" && have != "":
			left.Removes = append(left.Removes, c)
		case c.To != "" && !AtLeast(have, c.To) && (have != "" || isNew):
			left.Installs = append(left.Installs, c)
		}
	}
	return left
}

// estimate replaces the offered versions by the tested ones. Only apt knows which new packages these need.
func (s State) estimate() Simulation {
	sim := Simulation{KeptBack: s.Offer.KeptBack}
	for _, c := range s.Offer.Installs {
		if tested, ok := s.Terms.Tested.Versions[c.Name]; ok {
			c.To = tested
		} else if c.From == "" {
			continue
		}
		if !AtLeast(c.From, c.To) {
			sim.Installs = append(sim.Installs, c)
		}
	}
	if !slices.ContainsFunc(sim.Installs, func(c Change) bool { return c.From != "" }) {
		sim.Installs = nil
	}
	return sim
}

// NotOffered are the installed packages whose tested version is newer than anything that apt would install.
func (s State) NotOffered() []string {
	var names []string
	for name, have := range s.Versions {
		offer, _ := s.Offer.Find(name)
		if tested := s.Terms.Tested.Versions[name]; tested != "" && !AtLeast(have, tested) && !AtLeast(offer.To, tested) &&
			!slices.Contains(s.Held, name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Overtaken are the packages of the pinned set of which something else has installed a newer version.
func (s State) Overtaken() []string {
	var out []string
	for _, c := range s.Terms.Set {
		if have := s.Versions[c.Name]; c.To != "" && have != "" && have != c.From && pve.CompareVersions(have, c.To) > 0 {
			out = append(out, fmt.Sprintf("%s %s (this run: %s)", c.Name, have, c.To))
		}
	}
	return out
}

// RolledBack reports whether the host lacks a version of the pinned set because a rollback has rejected that version.
func (s State) RolledBack() bool {
	return slices.ContainsFunc(s.Terms.Set, func(c Change) bool {
		return c.To != "" && s.Versions[c.Name] != c.To && s.Boot.Rejected.Has(c.Name, c.To)
	})
}

// EstimatedFromStaging reports whether Upgrade is only an estimate.
func (s State) EstimatedFromStaging() bool {
	return !s.Terms.Pinned && s.Terms.Tested != nil && !s.Upgrade.Nothing()
}

// Set is all that the run installs and removes on the host, by name.
func (s State) Set() []Change {
	if s.Terms.Pinned {
		return s.Terms.Set
	}
	return sortedSet(slices.Concat(s.Upgrade.Installs, s.Upgrade.Removes))
}

func sortedSet(set []Change) []Change {
	slices.SortStableFunc(set, func(a, b Change) int { return strings.Compare(a.Name, b.Name) })
	return slices.CompactFunc(set, func(a, b Change) bool { return a.Name == b.Name })
}

// Digest identifies a set.
func Digest(set []Change) string {
	sum := sha256.New()
	for _, c := range set {
		fmt.Fprintln(sum, c.Name, c.To)
	}
	return fmt.Sprintf("%.16x", sum.Sum(nil))
}

// IsDownloaded reports whether StockDir has all that the set needs.
func (s State) IsDownloaded() bool { return !s.EstimatedFromStaging() && s.Stock == Digest(s.Set()) }

// limited reports whether apt still has to work the set out from the tested versions.
func (s State) limited() bool { return !s.Terms.Pinned && s.Terms.Tested != nil }

// Pins are versions by the name of their package.
type Pins map[string]string

// Pins returns the version that each package is to have afterwards. Those in hold stay as they are.
func (s State) Pins(hold []string) Pins {
	pins := Pins{}
	maps.Copy(pins, s.Versions)
	for _, c := range s.Upgrade.Installs {
		pins[c.Name] = c.To
	}
	if s.limited() {
		for name, tested := range s.Terms.Tested.Versions {
			if have := s.Versions[name]; have == "" || slices.Contains(s.Offer.KeptBack, name) && !AtLeast(have, tested) {
				pins[name] = tested
			}
		}
		s.newSiblings(pins)
	}
	for _, name := range slices.Concat(hold, s.Held) {
		if have := s.Versions[name]; have != "" {
			pins[name] = have
		}
	}
	return pins
}

// String is the pins in the format of apt_preferences(5). Their priority is the highest at which apt does not downgrade.
func (p Pins) String() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(p)) {
		fmt.Fprintf(&b, "Package: %s\nPin: version %s\nPin-Priority: 999\n\n", name, p[name])
	}
	return b.String()
}

// Deviation is a package that apt would leave in another version than is wanted.
type Deviation struct{ Name, Text string }

// Deviations compares what apt would do under the pins with what the terms allow. apt passes over a pin whose version it cannot
// find. To do less than the set is no deviation if a hold is the cause.
func (s State) Deviations(pins Pins, sim Simulation) []Deviation {
	var out []Deviation
	add := func(name, format string, args ...any) {
		out = append(out, Deviation{name, name + " " + fmt.Sprintf(format, args...)})
	}
	for _, c := range sim.Installs {
		switch want, pinned := pins[c.Name]; {
		case pinned && c.To != want:
			add(c.Name, "%s is not available, apt would install %s", want, c.To)
		case !pinned && !s.limited():
			add(c.Name, "%s would be installed too", c.To)
		}
	}
	for _, c := range sim.Removes {
		if !s.limited() && !slices.ContainsFunc(s.Upgrade.Removes, func(r Change) bool { return r.Name == c.Name }) {
			add(c.Name, "would be removed")
		}
	}
	for _, c := range s.Upgrade.Installs {
		_, found := sim.Find(c.Name)
		removed := slices.ContainsFunc(sim.Removes, func(r Change) bool { return r.Name == c.Name })
		if !found && !removed && c.From != "" && pins[c.Name] == c.To && !slices.Contains(sim.KeptBack, c.Name) {
			add(c.Name, "%s is not available", c.To)
		}
	}
	if name, kernel := s.bootedAfter(sim); s.limited() && kernel != "" && !s.Terms.Tested.allows(kernel) {
		add(name, "has a kernel that %s has not booted", s.Terms.Tested.By)
	}
	return out
}

// bootedAfter is the kernel that an upgrade brings and that the host would boot next, with its package; "" if there is none.
func (s State) bootedAfter(sim Simulation) (name, kernel string) {
	if s.Boot.Pin != "" && !s.Boot.HasLastingPin() {
		return "", ""
	}
	newest := s.Boot.Next()
	for _, c := range sim.Installs {
		rest, _ := strings.CutPrefix(strings.TrimSuffix(c.Name, "-signed"), "proxmox-kernel-")
		if rest != c.Name && strings.HasSuffix(rest, "-pve") && pve.CompareKernels(rest, newest) > 0 {
			name, kernel, newest = c.Name, rest, rest
		}
	}
	return name, kernel
}

// Resolved returns the state in which the set is what was done of it already, and what apt would do now.
func (s State) Resolved(sim Simulation) State {
	done := slices.DeleteFunc(slices.Clone(s.Terms.Set), func(c Change) bool {
		if have := s.Versions[c.Name]; c.To != "" {
			return !AtLeast(have, c.To)
		}
		return s.Versions[c.Name] != ""
	})
	s.Terms.Pinned, s.Terms.Set = true, sortedSet(slices.Concat(done, sim.Installs, sim.Removes))
	s.Upgrade, s.Unknown = sim, ""
	return s
}
