package gates

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/major"
)

// Poller reads the facts of a node during a wait. Only the facts of ReadAll may end the wait.
type Poller struct {
	t       module.Target
	node    string
	options ReadOptions
}

// NewPoller takes the arguments of Read.
func NewPoller(t module.Target, node string, o ReadOptions) Poller {
	o.poll = &frame.Poll{}
	return Poller{t: t, node: node, options: o}
}

// ReadAll is Read.
func (p Poller) ReadAll(ctx context.Context) Facts {
	p.options.poll.BeginFull()
	return Read(ctx, p.t, p.node, p.options)
}

// ReadAwaited reads only what some closed gates depend on. The other facts are missing, or those of the last ReadAll.
// If a gate needs a full reading, it reads nothing and returns false.
func (p Poller) ReadAwaited(ctx context.Context, awaited []Verdict) (Facts, bool) {
	var all sources
	for _, v := range awaited {
		one, known := sourcesOf(v.Gate)
		if !known || v.Lasting {
			return Facts{}, false
		}
		all.add(one)
	}
	o := p.options
	o.Clients = false
	o.NoCeph = o.NoCeph || !all.ceph
	o.NoGuests = o.NoGuests || !all.guests
	o.poll.BeginPartial(func(_, read string) bool { return slices.Contains(all.reads, read) })
	return Read(ctx, p.t, p.node, o), true
}

// UpdateAwaited replaces the awaited verdicts of a full reading with those of a later, partial one. It returns false
// if one of their problems has ended or has become permanent. A full reading is then due.
func UpdateAwaited(full, awaited, partial []Verdict) ([]Verdict, bool) {
	updated := slices.Clone(full)
	for _, old := range awaited {
		current, persists := lists.Find(partial, old.repeats)
		if !persists || current.Lasting {
			return full, false
		}
		updated[slices.IndexFunc(full, old.repeats)] = current
	}
	return updated, true
}

// sources are what must be read to see a closed gate open.
type sources struct {
	reads        []string
	ceph, guests bool
}

func (s *sources) add(other sources) {
	s.reads = append(s.reads, other.reads...)
	s.ceph = s.ceph || other.ceph
	s.guests = s.guests || other.guests
}

func namesOf(reads ...[]frame.Read) []string {
	return lists.Map(slices.Concat(reads...), func(r frame.Read) string { return r.Name })
}

func sourcesOf(gate string) (_ sources, known bool) {
	ofHA := append(namesOf(ha.ReadsBesideNode()), "id", "pmxcfs", "members")
	switch gate {
	case WellAnswers: // a node that has not answered is always asked again
		return sources{}, true
	case Quorum:
		return sources{reads: append(namesOf(membership), ofHA...)}, true
	case Links, WellMember, WellPmxcfs:
		return sources{reads: namesOf(membership)}, true
	case Clocks:
		return sources{reads: []string{"id"}}, true
	case Others, HA, WellLRM:
		return sources{reads: append(ofHA, "units"), guests: gate == HA}, true
	case Tasks:
		return sources{reads: namesOf(taskReads)}, true
	case Inhibitors:
		return sources{reads: []string{inhibitorsRead.Name}}, true
	case Guests:
		return sources{reads: append(namesOf(taskReads), ofHA...), guests: true}, true
	case Ceph, CephFlags, CephStop, WellOSDs, WellPGs:
		return sources{reads: []string{ceph.OSDStatesRead.Name}, ceph: true}, true
	case WellServices, WellUnits:
		return sources{reads: []string{"units", "well_failed"}}, true
	case WellClock:
		return sources{reads: []string{"units", "time"}}, true
	case WellNetwork:
		return sources{reads: []string{"well_network"}}, true
	case WellStorages:
		return sources{reads: []string{storagesRead.Name, health.StorageConfigRead.Name}}, true
	case WellPackages:
		return sources{reads: []string{major.UnfinishedRead.Name}}, true
	}
	local := health.ReadsOfLocalCheck(gate)
	return sources{reads: local}, len(local) > 0
}
