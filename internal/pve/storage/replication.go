package storage

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
)

// Job is a replication job (reference §10).
type Job struct {
	ID             string // 100-0
	Guest          int
	Source, Target string
	Schedule       string // "*/15" unless it is set
	Rate           string // MB/s; "" is no limit
	Comment        string
	Disabled       bool
	// Removing is how a job is being removed: "full", "local", or "" if it is not.
	Removing string
}

// DefaultSchedule is that of a job which names none.
const DefaultSchedule = "*/15"

var jobForm = lazy.Compile(`^([1-9][0-9]{2,8})-([0-9]{1,9})$`)

// ParseJobs reads replication.cfg.
func ParseJobs(text []byte) []Job {
	sections, _ := config.ParseSections(text)
	var out []Job
	for _, s := range sections {
		m := jobForm.FindStringSubmatch(s.ID)
		if s.Type != "local" || m == nil {
			continue
		}
		j := Job{
			ID: s.ID, Source: s.Values["source"], Target: s.Values["target"], Schedule: s.Values["schedule"], Rate: s.Values["rate"],
			Comment: config.DecodeText(s.Values["comment"]), Disabled: s.Is("disable"), Removing: s.Values["remove_job"],
		}
		j.Guest, _ = strconv.Atoi(m[1])
		if j.Schedule == "" {
			j.Schedule = DefaultSchedule
		}
		out = append(out, j)
	}
	return out
}

// followGuests corrects the jobs of guests that have moved without them, as by a recovery. Their new node does the same
// within a minute.
func followGuests(jobs []Job, guests []pve.Guest) {
	if len(jobs) == 0 {
		return
	}
	nodes := make(map[string]string, len(guests))
	for _, g := range guests {
		nodes[g.ID] = g.Node
	}
	for i := range jobs {
		j := &jobs[i]
		node := cmp.Or(nodes[strconv.Itoa(j.Guest)], j.Source)
		if j.Target == node && j.Source != "" {
			j.Target = j.Source
		}
		j.Source = node
	}
}

// FreeNumber is the lowest number that no job of a guest has.
func FreeNumber(jobs []Job, guest int) int {
	for n := 0; ; n++ {
		if !slices.ContainsFunc(jobs, func(j Job) bool { return j.ID == fmt.Sprintf("%d-%d", guest, n) }) {
			return n
		}
	}
}

// Sync is how a job went last, as its source node has it.
type Sync struct {
	LastSync, LastTry int64 // seconds since 1970; 0 is never
	Duration          float64
	Failures          int
	Error             string
	Running           bool
}

// ReplicationState is the file in which a node keeps the state of its replication jobs.
const ReplicationState = "/var/lib/pve-manager/pve-replication-state.json"

// JobState is an entry of ReplicationState.
type JobState struct {
	Sync
	Guest, Target string

	pid, processStart string
}

// ParseJobStates reads ReplicationState, sorted by guest and target. With an error, it returns what it could read.
func ParseJobStates(text []byte) (jobs []JobState, err error) {
	var guests map[string]map[string]struct {
		LastSync             json.Number `json:"last_sync"`
		LastTry              json.Number `json:"last_try"`
		FailCount            json.Number `json:"fail_count"`
		Duration, PID, PTime json.Number
		Error                string
	}
	err = json.Unmarshal(text, &guests)
	for _, guest := range slices.Sorted(maps.Keys(guests)) {
		for _, target := range slices.Sorted(maps.Keys(guests[guest])) {
			s := guests[guest][target]
			last := Sync{
				LastSync: int64(perlNumber(s.LastSync)), LastTry: int64(perlNumber(s.LastTry)), Duration: perlNumber(s.Duration),
				Failures: int(perlNumber(s.FailCount)), Error: s.Error, Running: perlNumber(s.PID) != 0,
			}
			jobs = append(jobs, JobState{last, guest, strings.TrimPrefix(target, "local/"), s.PID.String(), s.PTime.String()})
		}
	}
	return jobs, err
}

// perlNumber is the value of a number that Perl may have written in quotes.
func perlNumber(n json.Number) float64 {
	value, _ := n.Float64() // a missing field is 0
	return value
}

// ParseSyncs reads pve-replication-state.json: by guest and target.
func ParseSyncs(text []byte) (map[int]map[string]Sync, error) {
	out := map[int]map[string]Sync{}
	if len(strings.TrimSpace(string(text))) == 0 {
		return out, nil
	}
	jobs, err := ParseJobStates(text)
	if err != nil {
		return nil, fmt.Errorf("pve-replication-state.json: %w", err)
	}
	for _, job := range jobs {
		id, err := strconv.Atoi(job.Guest)
		if err != nil {
			continue
		}
		if out[id] == nil {
			out[id] = map[string]Sync{}
		}
		out[id][job.Target] = job.Sync
	}
	return out, nil
}

var volumeOwner = lazy.Compile(`[:/](?:vm|base|subvol|basevol)-(\d+)-[^/]*$`)

// Replicatable says why a guest cannot be replicated: its own local volumes, unused ones too, must be on ZFS.
// None at all is a reason too.
func Replicatable(guest int, all []Reference, storages []config.Section) (ids []string, why string) {
	var wrong []string
	seen := map[string]bool{}
	for _, r := range all {
		if r.Guest != guest || !r.Replicate || seen[r.Volume] {
			continue
		}
		seen[r.Volume] = true
		s, there := config.FindSection(storages, r.Storage())
		owner := volumeOwner.FindStringSubmatch(r.Volume)
		switch {
		case strings.HasPrefix(r.Volume, "/"):
			wrong = append(wrong, fmt.Sprintf("%s is the local path %s", r.Key, r.Volume))
		case !there:
			wrong = append(wrong, fmt.Sprintf("%s is on storage %s, which does not exist", r.Volume, r.Storage()))
		case Shared(s), owner != nil && owner[1] != strconv.Itoa(guest):
		case s.Type != "zfspool":
			wrong = append(wrong, fmt.Sprintf("%s is on storage %s of type %s", r.Volume, s.ID, s.Type))
		case !slices.Contains(ids, s.ID):
			ids = append(ids, s.ID)
		}
	}
	switch {
	case len(wrong) > 0:
		return nil, strings.Join(wrong, "; ")
	case len(ids) == 0:
		return nil, "it has no disk that replication would copy"
	}
	return ids, ""
}
