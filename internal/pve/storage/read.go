package storage

import (
	"context"
	"crypto/sha1" //nolint:gosec // Proxmox's digests are SHA-1
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/diskkey"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

const (
	readSeconds  = 10
	probeTimeout = 40 * time.Second
)

// Site is what concerns storages, replication and backups in the files of /etc/pve, which are the same on all quorate nodes.
type Site struct {
	From     string // the node that was read
	Now      time.Time
	Storages []config.Section
	// Digest is Proxmox's digest of storage.cfg as it was read, for --digest (reference §1.8); "" without the file.
	Digest  string
	Jobs    []Job
	Backups []config.Section // jobs.cfg
	Rows    map[string]map[string]Row
	Guests  []pve.Guest
	Drives  []Reference
	Paths   []Reference // devices and folders of nodes
	// Changed is when storage.cfg was last written.
	Changed time.Time
	// Pools are the members of resource pools by name.
	Pools map[string][]int
	// Keys has the KeyDigest of each KeyFile that exists, by its path.
	Keys map[string]string
	frame.Unread
}

var probe = frame.Command(probeTimeout+frame.GuestSeconds*time.Second,
	frame.Read{Name: "time", Seconds: readSeconds, Command: "date +%s"},
	pve.StorageFile.Read("storages"),
	frame.Read{Name: "changed", Seconds: readSeconds, Command: "stat -c %Y /etc/pve/storage.cfg", Pmxcfs: true},
	pve.ReplicationFile.Read("replication"),
	pve.JobsFile.Read("jobs"),
	pve.RRDFile.Read("rrd"),
	pve.GuestsFile.Read("guests"),
	pve.UsersFile.Read("users"),
	KeysRead,
	frame.Read{Name: "drives", Seconds: frame.GuestSeconds, Pmxcfs: true, Command: frame.Grep(
		`-E '^ *(`+diskkey.All+`|vmstate|hookscript|cicustom)[0-9]*:'`,
		"/etc/pve/nodes/*/qemu-server/*.conf /etc/pve/nodes/*/lxc/*.conf",
	)},
)

// Probe is the command that Read runs: the same text each time.
func Probe() transport.Command { return probe }

// Read reads the site from one node, in one round trip.
func Read(ctx context.Context, node string, conn transport.Conn) (*Site, error) {
	answers, err := frame.Ask(ctx, conn, probe)
	for try := 1; err == nil && try < 3 && answers.Get("drives").RC == 2; try++ { // a guest has moved meanwhile, mostly
		answers, err = frame.Ask(ctx, conn, probe)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read storages from %s: %w", node, err)
	}
	return Parse(node, answers), nil
}

// Parse reads the answers to Probe.
func Parse(node string, a frame.Answers) *Site {
	s := &Site{From: node}
	s.Unread = a.Unread("time", "changed", "storages", "replication", "rrd", "jobs", "drives", "users", "guests", "keys")
	s.Keys = ParseKeys(a.Text("keys"))
	if seconds, err := strconv.ParseInt(strings.TrimSpace(string(a.Text("time"))), 10, 64); err == nil {
		s.Now = time.Unix(seconds, 0)
	}
	if seconds, err := strconv.ParseInt(strings.TrimSpace(string(a.Text("changed"))), 10, 64); err == nil {
		s.Changed = time.Unix(seconds, 0)
	}
	cfg := a.Text("storages")
	if cfg != nil {
		s.Digest = fmt.Sprintf("%x", sha1.Sum(cfg)) //nolint:gosec // Proxmox's digests are SHA-1
	}
	s.Storages, s.Jobs, s.Rows = ParseStorages(cfg), ParseJobs(a.Text("replication")), ParseRows(a.Text("rrd"))
	s.Backups = ParseBackupJobs(a.Text("jobs"))
	s.Drives, s.Paths = ParseReferences(a.Text("drives"))
	s.Pools = ParsePools(a.Text("users"))
	if text := a.Text("guests"); len(text) > 0 {
		var err error
		if s.Guests, err = pve.ParseGuests(text); err != nil {
			s.Unread["guests"] = err.Error()
		}
	}
	followGuests(s.Jobs, s.Guests)
	return s
}

// Storage returns a storage by its name.
func (s *Site) Storage(id string) (config.Section, bool) { return config.FindSection(s.Storages, id) }

// ParsePools reads the resource pools of user.cfg: pool:NAME:COMMENT:GUESTS:STORAGES:
func ParsePools(text []byte) map[string][]int {
	out := map[string][]int{}
	for line := range strings.Lines(string(text)) {
		f := strings.Split(strings.TrimSpace(line), ":")
		if len(f) < 4 || f[0] != "pool" {
			continue
		}
		out[f[1]] = []int{}
		for _, id := range config.SplitList(f[3]) {
			if n, err := strconv.Atoi(id); err == nil {
				out[f[1]] = append(out[f[1]], n)
			}
		}
	}
	return out
}

// Local is what a node alone knows: how its replication jobs went, and since when it knows backup jobs.
type Local struct {
	Syncs map[int]map[string]Sync
	// JobsSince is, by a backup job's name, when it was made or its schedule was last changed.
	JobsSince map[string]time.Time
	frame.Unread
}

var local = frame.Command(probeTimeout,
	frame.Read{Name: "syncs", Seconds: readSeconds, Command: "cat " + ReplicationState},
	frame.Read{Name: "jobs", Seconds: readSeconds, Command: `sh -c 'for f in /var/lib/pve-manager/jobs/vzdump-*.json; do if [ -e "$f" ]; then echo "#$f"; cat "$f"; echo; fi; done'`},
)

// ReadLocal reads what a node alone knows, in one round trip.
func ReadLocal(ctx context.Context, node string, conn transport.Conn) (*Local, error) {
	answers, err := frame.Ask(ctx, conn, local)
	if err != nil {
		return nil, fmt.Errorf("cannot read the job states from %s: %w", node, err)
	}
	return ParseLocal(answers), nil
}

// ParseLocal reads the answers to the command of ReadLocal.
func ParseLocal(a frame.Answers) *Local {
	l := &Local{Unread: a.Unread("syncs", "jobs"), JobsSince: map[string]time.Time{}}
	var err error
	if l.Syncs, err = ParseSyncs(a.Text("syncs")); err != nil {
		l.Unread["syncs"] = err.Error()
	}
	const prefix = "#/var/lib/pve-manager/jobs/vzdump-"
	for part := range strings.SplitSeq("\n"+string(a.Text("jobs")), "\n"+prefix) {
		name, body, ok := strings.Cut(part, ".json\n")
		if !ok {
			continue
		}
		var state struct {
			State   string  `json:"state"`
			Time    float64 `json:"time"`
			Updated float64 `json:"updated"`
		}
		if json.Unmarshal([]byte(body), &state) != nil {
			continue
		}
		since := int64(state.Updated)
		if state.State == "created" {
			since = max(since, int64(state.Time))
		}
		if since > 0 {
			l.JobsSince[name] = time.Unix(since, 0)
		}
	}
	return l
}
