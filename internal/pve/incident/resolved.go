package incident

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// Attempt describes a failed backup, replication or start, so that a later success can be recognized. It is stored.
type Attempt struct {
	Guest string `json:"guest,omitempty"`
	// Target is the storage of a backup, or the node that receives a replication.
	Target string `json:"target,omitempty"`
	// Mode is the mode of a backup, or "migration" for the start of an arriving VM.
	Mode string `json:"mode,omitempty"`
	// Job is the fingerprint of a backup's options.
	Job string `json:"job,omitempty"`
}

// retriedWithin covers the automatic retries of a start. A guest that needs them does not start reliably.
const retriedWithin = time.Minute

// mayResolve reports whether a later success can close the incident. Nothing disproves a crash or a lost disk.
func (i Incident) mayResolve() bool {
	return slices.Contains([]Kind{Backup, Replication, Start, Agent, Storage, Function}, i.Kind)
}

// Resolved reads the nodes of a cluster, and returns those stored incidents whose function has worked again with the
// same packages. It reads nothing if no incident may resolve.
func Resolved(ctx context.Context, hosts []string, connect health.Connector, w pve.Wanted, open []Incident) []Incident {
	open = lists.Filter(open, func(i Incident) bool { return i.mayResolve() && slices.Contains(hosts, i.Node) })
	if len(open) == 0 {
		return nil
	}
	first := slices.MinFunc(open, func(a, b Incident) int { return a.At.Compare(b.At) })
	since := Baseline{Nodes: map[string]NodeBaseline{}, Faults: map[string][]string{}}
	for _, host := range hosts {
		since.Nodes[host] = NodeBaseline{At: first.At}
	}
	r := ReadAndTest(ctx, hosts, connect, w, since, FunctionTests{Pending: open})
	found := Find(since, r, Run{})
	return lists.Filter(open, func(i Incident) bool {
		failedAgain := slices.ContainsFunc(found, func(f Incident) bool { return f.Repeats(i) && f.Attempt == i.Attempt })
		return r.worksAgain(i) && !failedAgain
	})
}

// Without leaves out some incidents, by name and time.
func Without(all, closed []Incident) []Incident {
	return lists.Filter(all, func(i Incident) bool {
		return !slices.ContainsFunc(closed, func(c Incident) bool { return c.Name == i.Name && c.At.Equal(i.At) })
	})
}

// Repaired reports whether an incident of this cluster's update is over. A function that pxrun tests may also have been
// repaired by other packages, since the next node is tested too.
func (r Reading) Repaired(i Incident) bool {
	n, _ := search{Reading: r}.node(i.Node)
	return n.passes(i.Function) || r.worksAgain(i)
}

func (n node) passes(function string) bool {
	result, tried := n.tried.results[function]
	return tried && result.Failure == ""
}

func (s search) succeededLater(c candidate) bool { return s.worksAgain(s.complete(c.Incident)) }

// worksAgain reports whether what has failed has succeeded since, on the same node and with the same packages.
func (r Reading) worksAgain(i Incident) bool {
	s := search{Reading: r}
	n, read := s.readNode(i.Node)
	if !read {
		return false
	}
	if i.Kind == Backup || i.Kind == Start {
		return s.taskSucceeded(n, i)
	}
	return s.worksNow(n, i) && n.keptPackages(i.Packages, i.At, n.now)
}

// readNode finds a node whose logs were read completely.
func (s search) readNode(name string) (node, bool) {
	n, asked := s.node(name)
	return n, asked && n.silent == "" && len(n.unread) == 0
}

func (s search) taskSucceeded(n node, i Incident) bool {
	failed := s.attemptOf(n, i)
	return slices.ContainsFunc(n.tasks, func(t task) bool {
		var repeats bool
		switch {
		case i.Kind == Backup && t.Kind == "vzdump":
			repeats = !t.Start.Before(i.At) && s.repeatsBackup(n, t, failed)
		case i.Kind == Start && t.starts() && t.Ended():
			repeats = !t.Failed() && t.Start.Sub(i.At) >= retriedWithin && s.startAttempt(t) == failed
		}
		return repeats && n.keptPackages(i.Packages, i.At, t.Start)
	})
}

// attemptOf looks the task up if an older version has stored the incident.
func (s search) attemptOf(n node, i Incident) Attempt {
	if i.Attempt != (Attempt{}) {
		return i.Attempt
	}
	t := lists.First(n.tasks, func(t task) bool { return t.Failed() && t.End.Equal(i.At) && t.starts() == (i.Kind == Start) })
	if i.Kind == Start {
		return s.startAttempt(t)
	}
	return n.backupAttempt(t, i.Problem().Subject)
}

func (s search) startAttempt(t task) Attempt {
	if s.arrives(t) {
		return Attempt{Guest: t.ID, Mode: "migration"}
	}
	return Attempt{Guest: t.ID}
}

// worksNow judges a present state. A restart of the VM or the node also ends a hang that the update has caused, so the
// state after a restart proves nothing.
func (s search) worksNow(n node, i Incident) bool {
	subject := i.Problem().Subject
	switch {
	case i.Function != "":
		return n.passes(i.Function)
	case i.Kind == Replication:
		return s.replicatedSince(n, i)
	case i.Kind == Storage:
		return n.booted.Before(i.At) && s.reported(n, s.storage(subject)) && !s.unavailable(n, subject)
	case i.Kind == Agent:
		restarted := slices.ContainsFunc(n.tasks, func(t task) bool {
			return (t.starts() || t.Kind == "qmreset") && t.guest() == subject && !t.Start.Before(i.At.Truncate(time.Second))
		})
		return slices.Contains(n.agents, subject) && !restarted
	}
	return false
}

// replicatedSince requires all jobs of the guest, because they share one incident.
func (s search) replicatedSince(n node, i Incident) bool {
	ofGuest := func(job replica) bool { return job.guest == i.Problem().Subject }
	succeeded := slices.ContainsFunc(lists.Filter(n.replicated, ofGuest), func(job replica) bool {
		target, read := s.readNode(job.target)
		sameJob := i.Attempt.Target == "" || i.Attempt.Target == job.target
		return read && sameJob && job.tried.After(i.At) && target.keptPackages(nil, i.At, job.tried)
	})
	return succeeded && !slices.ContainsFunc(n.replication, ofGuest)
}

// keptPackages reports whether the versions that a node had got before a failure were still in use at a later time.
// suspects are such versions, as "NAME VERSION", that the reading may no longer reach back to.
func (n node) keptPackages(suspects []string, failed, until time.Time) bool {
	then, since := map[string]string{}, map[string]string{}
	for _, suspect := range suspects {
		name, version, _ := strings.Cut(suspect, " ")
		then[name] = version
	}
	for _, i := range n.installed {
		if !i.at.After(failed) {
			then[i.name] = i.version
		} else if !i.at.After(until) {
			since[i.name] = i.version
		}
	}
	var kernels []string
	for name, version := range then {
		if replacement, installed := since[name]; installed && replacement != version {
			return false
		}
		if kernel, isKernel := KernelOf(name); isKernel {
			kernels = append(kernels, kernel)
		}
	}
	// The old kernel stays installed, and a reboot is enough to return to it.
	return len(kernels) == 0 || n.booted.Before(failed) || slices.Contains(kernels, n.kernel)
}

// KernelOf returns the release of the kernel that a package contains.
func KernelOf(packageName string) (release string, isKernel bool) {
	release, isKernel = strings.CutPrefix(strings.TrimSuffix(packageName, "-signed"), "proxmox-kernel-")
	return release, isKernel && strings.HasSuffix(release, "-pve")
}
