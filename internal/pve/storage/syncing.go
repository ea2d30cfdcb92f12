package storage

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// SyncingCommand prints the state of a node's replication jobs, and the status of each process in it that exists.
const SyncingCommand = `sh -c 'f=/var/lib/pve-manager/pve-replication-state.json; [ -e "$f" ] || exit 0
state=; while IFS= read -r line || [ -n "$line" ]; do state=$state$line; done <"$f"; printf "%s\n" "$state"
case $state in *pid*) ;; *) exit 0 ;; esac
for p in $(grep -oE "\"pid\" *: *\"?[0-9]+" "$f" | grep -oE "[0-9]+$"); do
	read -r stat <"/proc/$p/stat" && echo "$p ${stat##*) }"
done 2>/dev/null; exit 0'`

// Syncing is a job that runs. It holds the lock that a migration of its guest needs (reference §10).
type Syncing struct{ Guest, Target string }

// ParseSyncing reads the output of SyncingCommand. A job that was cut off keeps its pid, which another process
// may have.
func ParseSyncing(text []byte) ([]Syncing, error) {
	state, alive, _ := strings.Cut(strings.TrimSpace(string(text)), "\n")
	const startField = 20
	started := map[json.Number]json.Number{}
	for line := range strings.Lines(alive) {
		if f := strings.Fields(line); len(f) > startField {
			started[json.Number(f[0])] = json.Number(f[startField])
		}
	}
	if len(started) == 0 {
		return nil, nil
	}
	var guests map[string]map[string]struct{ PID, PTime json.Number }
	if err := json.Unmarshal([]byte(state), &guests); err != nil {
		return nil, fmt.Errorf("cannot parse the replication state: %w", err)
	}
	var out []Syncing
	for _, guest := range slices.Sorted(maps.Keys(guests)) {
		for _, target := range slices.Sorted(maps.Keys(guests[guest])) {
			job := guests[guest][target]
			if at, exists := started[job.PID]; exists && (job.PTime == "" || at == job.PTime) {
				out = append(out, Syncing{Guest: guest, Target: strings.TrimPrefix(target, "local/")})
			}
		}
	}
	return out, nil
}
