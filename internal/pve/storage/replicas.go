package storage

import (
	_ "embed"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/shellfile"
)

// ListReplicas is the command that lists a node's snapshots for ReplicasScript.
const ListReplicas = "zfs list -H -t snapshot -o name"

// ReplicasScript returns a script that prints what ParseReplicas reads. list is shell text that runs ListReplicas.
func ReplicasScript(list string) string {
	return shellfile.Fill(replicasFile, "state", ReplicationState, "list", list)
}

//go:embed replicas.sh
var replicasFile string

// Replicas is what one node knows of replication. The zero value stands for a node that was not read.
type Replicas struct {
	// Now is the node's time, in the zone of its schedules.
	Now, Booted time.Time
	// Syncs has the state of the jobs that the node runs, by guest and target.
	Syncs map[int]map[string]Sync
	// Taken has the time of the newest replication snapshot of each dataset.
	Taken map[string]time.Time
}

// ParseReplicas reads the output of ReplicasScript.
func ParseReplicas(text string) Replicas {
	lines := strings.SplitN(text, "\n", 5)
	if len(lines) < 5 {
		return Replicas{}
	}
	seconds, offset, _ := strings.Cut(lines[0], " ")
	uptime, _, _ := strings.Cut(lines[2], " ")
	r := Replicas{Now: time.Unix(wholeOf(seconds), 0).In(zoneOf(offset, lines[1])), Taken: map[string]time.Time{}}
	r.Booted = r.Now.Add(-time.Duration(wholeOf(uptime)) * time.Second)
	r.Syncs, _ = ParseSyncs([]byte(lines[3]))       // The snapshots still tell a replica's age.
	for name := range strings.FieldsSeq(lines[4]) { // DATASET@__replicate_JOB_SECONDS__
		dataset, rest, _ := strings.Cut(name, "@__replicate_")
		_, seconds, _ := strings.Cut(strings.TrimRight(rest, "_"), "_")
		if at := time.Unix(wholeOf(seconds), 0); at.Unix() > 0 && at.After(r.Taken[dataset]) {
			r.Taken[dataset] = at
		}
	}
	return r
}
