package incident

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

const replicationScript = `f=/var/lib/pve-manager/pve-replication-state.json; [ ! -e $f ] || cat $f`

// replica is a replication job whose last try has failed.
type replica struct {
	guest, target, why string
	tried              time.Time
}

// trouble has no node, since a job turns around when its guest moves.
func (r replica) trouble() string { return "replication:" + r.guest }

func parseReplication(text string) []replica {
	var guests map[string]map[string]struct {
		Failures int    `json:"fail_count"`
		LastTry  int64  `json:"last_try"`
		Error    string `json:"error"`
	}
	_ = json.Unmarshal([]byte(text), &guests) // a node without jobs has no file
	var all []replica
	for _, guest := range slices.Sorted(maps.Keys(guests)) {
		for _, target := range slices.Sorted(maps.Keys(guests[guest])) {
			if state := guests[guest][target]; state.Failures > 0 {
				why, _, _ := strings.Cut(state.Error, "\n")
				all = append(all, replica{
					guest: guest, target: strings.TrimPrefix(target, "local/"), why: why, tried: time.Unix(state.LastTry, 0),
				})
			}
		}
	}
	return all
}

// failedReplication leaves out the tries that met a node in its reboot.
func (s search) failedReplication(n node) []Incident {
	var all []Incident
	for _, job := range n.replication {
		target, asked := s.node(job.target)
		if !asked || target.silent != "" || notTried(job.why) || !s.afterMark(n, job.tried) {
			continue
		}
		ready := target.booted
		if containsAny(job.why, "exit code 255", "no quorum") { // of ssh
			ready = ready.Add(settlesWithin)
		}
		bothUp := job.tried.After(n.booted) && job.tried.After(ready)
		if bothUp && (s.upgraded(n, job.tried) || s.upgraded(target, job.tried)) {
			i := Incident{
				Kind: Replication, Node: n.host, At: job.tried, subject: job.guest, trouble: job.trouble(),
				What: fmt.Sprintf("the replication of guest %s to %s failed: %s", job.guest, job.target, job.why),
				Look: "pvesr status",
			}
			i.Name = i.series() // it is tried again every few minutes
			all = append(all, i)
		}
	}
	return all
}
