package storage

import (
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// SyncingCommand prints the state of a node's replication jobs, and the status of each process in it that exists.
const SyncingCommand = `sh -c 'f=` + ReplicationState + `; [ -e "$f" ] || exit 0
tr -d "\n" <"$f"; echo
for p in $(grep -oE "\"pid\" *: *\"?[0-9]+" "$f" | grep -oE "[0-9]+$"); do
	read -r stat <"/proc/$p/stat" && echo "$p ${stat##*) }"
done 2>/dev/null; exit 0'`

// ParseSyncing returns the running jobs in the output of SyncingCommand. Each holds the lock that a migration of its
// guest needs (reference §10). A job that was cut off keeps its pid, which another process may have.
func ParseSyncing(text []byte) ([]JobState, error) {
	state, alive, _ := strings.Cut(strings.TrimSpace(string(text)), "\n")
	const startField = 20
	started := map[string]string{}
	for line := range strings.Lines(alive) {
		if f := strings.Fields(line); len(f) > startField {
			started[f[0]] = f[startField]
		}
	}
	if len(started) == 0 {
		return nil, nil
	}
	jobs, err := ParseJobStates([]byte(state))
	if err != nil {
		return nil, fmt.Errorf("cannot parse the replication state: %w", err)
	}
	return lists.Filter(jobs, func(job JobState) bool {
		at, exists := started[job.pid]
		return exists && (job.processStart == "" || at == job.processStart)
	}), nil
}
