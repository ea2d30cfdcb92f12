package packages

import (
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// leaveOut takes the rejected versions out of an upgrade. apt's pins do that too, but not for a set that a run has pinned
// before, nor on a node that was away. Only apt knows what else then stays behind.
func (rs Rejections) leaveOut(sim Simulation) Simulation {
	rest := lists.Filter(sim.Installs, func(c Change) bool { return !rs.Has(c.Name, c.To) })
	if len(rest) == len(sim.Installs) {
		return sim
	}
	sim.Installs = rest
	if !slices.ContainsFunc(rest, func(c Change) bool { return c.From != "" }) {
		sim.Installs, sim.Removes = nil, nil
	}
	return sim
}

// untest keeps a host from going to a rejected version because another node has it.
func (s State) untest(t *Tested) {
	t.Versions = maps.Clone(t.Versions)
	for name, version := range t.Versions {
		r, rejected := s.Boot.Rejected.Find(name, version)
		offer, offered := s.Offer.Find(name)
		switch {
		case !rejected:
		case s.Versions[name] == "":
			delete(t.Versions, name)
		case offered && AtLeast(r.Good, offer.To):
			t.Versions[name] = offer.To
		default:
			t.Versions[name] = s.Versions[name]
		}
	}
}

// Listing adds to Between the offered versions that are rejected, and of which apt has not been told.
func (rs Rejections) Listing(offered []Change) Rejections {
	return lists.Map(rs, func(r Rejection) Rejection {
		for _, c := range offered {
			o := Reject(c.Name, "", c.To)
			if o.Package == r.Package && o.Version != r.Version && r.Covers(o.Version) {
				r.Between = lists.AppendNew(slices.Clip(r.Between), o.Version)
			}
		}
		return r
	})
}

// AptPinsOutdated reports whether apt has worked the upgrade out with other pins than the record asks for.
func (s State) AptPinsOutdated() bool {
	return s.preferences != strings.TrimSpace(s.Boot.Rejected.Preferences(s.Versions))
}

// NewPinsMayChangeUpgrade reports whether apt may offer another upgrade once it has the right pins. If it offers only rejected
// versions, further pins leave nothing, unless the host is older than what was taken back to.
func (s State) NewPinsMayChangeUpgrade() bool {
	return s.NewPinsMayAddPackages() || (s.AptPinsOutdated() && !s.Upgrade.Nothing())
}

// NewPinsMayAddPackages reports whether the right pins may add to the upgrade. Otherwise they can only keep packages back.
func (s State) NewPinsMayAddPackages() bool {
	if !s.AptPinsOutdated() {
		return false
	}
	wanted := s.Boot.Rejected.Preferences(s.Versions)
	lifts := slices.ContainsFunc(strings.Split(s.preferences, "\n\n"), func(pin string) bool {
		return !strings.Contains(wanted, pin)
	})
	behind := slices.ContainsFunc(s.Boot.Rejected.Open(s.Versions), func(r Rejection) bool {
		have := s.Versions[r.Package]
		return have != "" && !AtLeast(have, r.Good)
	})
	return lifts || behind
}

// Allowing is the state that is expected once some rejections are lifted and the host is settled.
func (s State) Allowing(words []string) State {
	lifted := s.Boot.Rejected.Named(words)
	s.Boot.Rejected = s.Boot.Rejected.Allow(words)
	s.Boot = s.Boot.WithCorrectedPin()
	if len(lifted) == 0 {
		return s
	}
	installs := slices.Clone(s.Upgrade.Installs)
	for _, r := range slices.Backward(lifted) {
		if have := s.Versions[r.Package]; have != "" && !AtLeast(have, r.Version) {
			installs = append(installs, Change{Name: r.Package, From: have, To: r.Version})
		}
	}
	s.Upgrade.Installs = sortedSet(installs)
	return s
}

// LeftOut are the rejections that hold for a host also after its upgrade.
func (s State) LeftOut() Rejections {
	return lists.Filter(s.Boot.Rejected.Open(s.Versions), func(r Rejection) bool {
		next, _ := s.Upgrade.Find(r.Package)
		return s.Versions[r.Package] != "" && !AtLeast(next.To, r.Version)
	})
}
