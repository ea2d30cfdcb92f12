package fleet

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/app/scheduler"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/pve"
)

// Rollout is the last reading of a schedule block that upgrades in waves.
type Rollout struct {
	Site    string    `json:"site"`
	Name    string    `json:"name"`
	Runbook string    `json:"runbook"`
	Read    time.Time `json:"read"`
	// Round counts the passes through the waves; 0 before the first.
	Round int `json:"round"`
	// Held is what keeps the waves from going on until a person acts.
	Held string `json:"held,omitempty"`
	// Advice has the details of the hold and the ways on, one on a line.
	Advice []string `json:"advice,omitempty"`
	Waves  []Wave   `json:"waves"`
}

// Wave is the clusters that are upgraded together.
type Wave struct {
	Name        string        `json:"name"`
	Soak        time.Duration `json:"soak_ns,omitempty"`
	MaxParallel int           `json:"max_parallel"`
	Members     []Member      `json:"members"`
}

// Member is one cluster of a wave.
type Member struct {
	Cluster  string `json:"cluster"`
	Schedule string `json:"schedule"`
	// State is that of its schedule.
	State string `json:"state"`
	// PVE and Kernel are what its nodes ran at VersionsRead, the oldest first. They have one item if the nodes agree.
	PVE          []string  `json:"pve,omitempty"`
	Kernel       []string  `json:"kernel,omitempty"`
	VersionsRead time.Time `json:"versions_read,omitzero"`
	// Stage is unknown, pending, held, running, failed, soaking or upgraded.
	Stage string `json:"stage"`
	// Problem is why it is unknown, or what is wrong with it since its upgrade.
	Problem string `json:"problem,omitempty"`
	// Readiness is that of its schedule.
	Readiness *readiness.Readiness `json:"readiness,omitempty"`
	// Upgraded is the end of its upgrade in this round. Soaked is set while it soaks, and Run if it runs or has failed.
	Upgraded time.Time `json:"upgraded,omitzero"`
	Soaked   time.Time `json:"soaked,omitzero"`
	Run      string    `json:"run,omitempty"`
	// Next is the earliest start of its next upgrade. If that depends on other clusters, Waits says how.
	Next  time.Time `json:"next,omitzero"`
	Waits string    `json:"waits,omitempty"`
}

// rolloutState is a reading of the boards of all members.
type rolloutState struct {
	members schedule.Rollout
	read    time.Time
	advice  []string
}

// Rollouts lists the upgrades in waves of all sites that load, once they have been read.
func (f *Fleet) Rollouts() []Rollout {
	all := []Rollout{}
	for _, s := range f.sites.list() {
		s.mu.Lock()
		for _, state := range s.rollouts {
			all = append(all, s.rolloutOf(state, f.now()))
		}
		s.mu.Unlock()
	}
	return redacted(f, all)
}

// rolloutOf needs the site's lock.
func (s *site) rolloutOf(state rolloutState, now time.Time) Rollout {
	r := state.members
	v := Rollout{Site: s.info.Name, Name: r[0].Family, Runbook: r[0].Runbook, Read: state.read, Round: r.Round()}
	v.Held, v.Advice = r.Held().Reason, slices.Clone(state.advice)
	for i, m := range r {
		if i == 0 || m.Wave != r[i-1].Wave {
			v.Waves = append(v.Waves, Wave{Name: m.Wave.Name, Soak: m.Wave.Soak, MaxParallel: m.Wave.MaxParallel})
		}
		status := scheduler.Status{Schedule: m.Schedule, Entry: m.Entry, Now: m.Now}
		if current, ok := lists.Find(s.schedules, func(o scheduleState) bool { return o.Name == m.Name }); ok {
			status = current.Status // it has a pause as soon as that is set
		}
		member := memberOf(r, m, status, now)
		member.Readiness = s.blockedReadiness(m.Cluster, m.Name)
		if j := slices.Index(s.info.Clusters, m.Cluster); j >= 0 && s.clusters[j].Report != nil {
			nodes := s.clusters[j].Report.Nodes
			member.PVE = versions(nodes, func(n pve.NodeReport) string { return n.PVE })
			member.Kernel = versions(nodes, func(n pve.NodeReport) string { return n.Kernel })
			member.VersionsRead = s.clusters[j].Read
		}
		wave := &v.Waves[len(v.Waves)-1]
		wave.Members = append(wave.Members, member)
	}
	return v
}

func memberOf(r schedule.Rollout, m schedule.Member, status scheduler.Status, now time.Time) Member {
	stage, turn := r.Stage(m), r.Admission(m, nil)
	v := Member{Cluster: m.Cluster, Schedule: m.Name, Stage: string(stage), Problem: cmp.Or(m.ReadError, m.HealthProblem, m.Stale)}
	v.State, _ = status.State()
	if open := slices.Concat(m.Incidents, m.StoppingIncidents); len(open) > 0 {
		v.Problem = schedule.IncidentHold(m.Cluster, open).Reason
	}
	switch {
	case stage == schedule.Unknown:
		return v
	case stage == schedule.Running:
		v.Run = m.Claim.Run
		return v
	case stage == schedule.Failed:
		v.Run = m.OpenRun(m.Now)
	case stage == schedule.Waiting && turn.Held():
		v.Stage = "held"
	case stage == schedule.Waiting:
		v.Stage = "pending" // a schedule that is waiting needs an approval
	case stage == schedule.Soaking:
		v.Upgraded, v.Soaked = m.Green.Since, m.SoakEnd()
	case stage == schedule.Upgraded:
		v.Upgraded = m.Green.Since
	}
	switch {
	case turn.Reason == "" || !turn.SoakEnd.IsZero():
		v.Next = nextStart(status, now, turn.SoakEnd)
	case stage.Done():
		v.Waits = "in the next round"
	default:
		v.Waits = turn.Reason
	}
	return v
}

// nextStart is the first moment from soaked on at which a firing may begin its run. A firing waits for a soak that
// ends within its window.
func nextStart(status scheduler.Status, now, soaked time.Time) time.Time {
	if status.Claim.Live(status.Now) && soaked.After(now) {
		return soaked
	}
	status.Now = now
	if from := soaked.Add(-status.Window); from.After(now) {
		status.Now = from
	}
	due := status.NextRun()
	if !due.IsZero() && due.Before(soaked) {
		return soaked
	}
	return due
}

func versions(nodes []pve.NodeReport, of func(pve.NodeReport) string) (all []string) {
	for _, n := range nodes {
		if v := of(n); v != "" {
			all = lists.AppendNew(all, v)
		}
	}
	slices.SortFunc(all, pve.CompareVersions)
	return all
}

// readRollouts also examines the clusters that others wait for, which costs as much as their status.
func (f *Fleet) readRollouts(ctx context.Context, s *site, open *scheduler.Scheduler) {
	var all []rolloutState
	for _, family := range open.Families() {
		state := rolloutState{read: f.now()}
		err := within(ctx, 2*readWithin, func(ctx context.Context) (err error) {
			state.members, err = open.ExamineRollout(ctx, family)
			return err
		})
		if err != nil {
			return // the last reading stays, with its date
		}
		state.advice = open.Advice(state.members, state.members.Held())
		all = append(all, state)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rollouts = all
	f.changes.notify()
}
