package incident

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/pve/storage"
)

const replicationScript = `f=` + storage.ReplicationState + `; [ ! -e $f ] || cat $f`

// replica is the last try of a replication job.
type replica struct {
	guest, target, why string
	tried, ended       time.Time
	// retrying says that the next try is under way. The state then has its time, and still the old error.
	retrying bool
}

// trouble has no node, since a job turns around when its guest moves.
func (r replica) trouble() string { return "replication:" + r.guest }

func parseReplication(text string) (failed, succeeded []replica) {
	jobs, _ := storage.ParseJobStates([]byte(text)) // a node without jobs has no file
	for _, job := range jobs {
		if job.Failures > 0 {
			why, _, _ := strings.Cut(job.Error, "\n")
			tried := time.Unix(job.LastTry, 0)
			failed = append(failed, replica{
				guest: job.Guest, target: job.Target, why: why, retrying: job.Running,
				tried: tried, ended: tried.Add(time.Duration(job.Duration * float64(time.Second))),
			})
		} else {
			succeeded = append(succeeded, replica{guest: job.Guest, target: job.Target, tried: time.Unix(job.LastSync, 0)})
		}
	}
	return failed, succeeded
}

func (s search) failedReplication(n node) (all []candidate) {
	for _, job := range n.replication {
		if !s.afterMark(n, job.tried) {
			continue
		}
		i := Incident{
			Kind: Replication, Node: n.host, At: job.tried, subject: job.guest, trouble: job.trouble(),
			What: fmt.Sprintf("the replication of guest %s to %s failed: %s", job.guest, job.target, job.why),
			Look: "pvesr status", Attempt: Attempt{Guest: job.guest, Target: job.target},
		}
		i.Name = i.series() // it is tried again every few minutes
		// Before a reboot come the packages, which restart what a try needs. The next try tells.
		target, _ := s.node(job.target)
		i.Seen = job.retrying || job.tried.Before(n.booted) || job.tried.Before(target.booted)
		all = append(all, candidate{Incident: i, node: &n, replica: job, failure: job.why, fault: s.gist(job.why)})
	}
	return all
}

func (s search) replicationOutage(c candidate) bool {
	target, asked := s.node(c.replica.target)
	if !asked || target.silent != "" {
		return true
	}
	var settles time.Duration
	if containsAny(c.failure, "exit code 255", "no quorum") { // of ssh
		settles = settlesWithin
		mark, marked := s.mark.Nodes[target.host]
		justReturned := !marked && s.run.Upgrading // a node that was offline gets its baseline when it returns
		if justReturned || c.At.Before(mark.At) {
			return true
		}
	}
	return !s.upDuring(*c.node, c.replica, 0) || !s.upDuring(target, c.replica, settles)
}

// upDuring reports whether a try lay within one life of a node: after it had settled, and before its shutdown.
func (s search) upDuring(n node, job replica, settles time.Duration) bool {
	if job.tried.After(n.booted.Add(settles)) {
		return true
	}
	ended := job.ended.Add(time.Second) // its start is rounded down
	return slices.ContainsFunc(n.bootsFrom(s.mark.Nodes[n.host]), func(b boot) bool {
		return job.tried.After(b.began.Add(settles)) && ended.Before(b.ending)
	})
}
