package guest

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

const (
	readSeconds  = 10
	probeTimeout = 60 * time.Second
	// siteTimeout bounds a probe that reads the configs of all guests.
	siteTimeout = (3*readSeconds + frame.GuestSeconds) * time.Second
)

const (
	// PolicyOwnersFile is the record of package guestpolicy. It lies beside the board of the schedules.
	PolicyOwnersFile = "pxrun-guest-policies.json"
	// PolicyOwnersScript prints it, if it exists.
	PolicyOwnersScript = frame.ReadFile + `for d in /etc/pve/priv /var/lib/pxrun; do f=$d/` + PolicyOwnersFile +
		`; if present "$f"; then read_file "$f"; break; fi; done`
)

// reads are beside those of the HA manager, which bring the resources, the manager's status, .vmlist and .rrd.
var reads = append(ha.Reads(), frame.InFamily(forms.Guests,
	pve.MembersFile.Read("members"),
	pve.StorageFile.Read("storages"),
	pve.DatacenterFile.Read("datacenter"),
	pve.ReplicationFile.Read("replication"),
	pve.UsersFile.Read("users"),
	pve.JobsFile.Read("jobs"),
	frame.File("cron", "/etc/pve/vzdump.cron"),
	mappingsRead,
	frame.Read{Name: "policy_owners", Seconds: readSeconds, Pmxcfs: true, Command: "sh -c '" + PolicyOwnersScript + "'"},
	frame.Read{Name: "configs", Seconds: frame.GuestSeconds, Pmxcfs: true, Command: ConfigsCommand(cloudAddressKeys)},
)...)

var mappingsRead = frame.Read{
	Name: "mappings", Seconds: readSeconds, Pmxcfs: true,
	Command: `sh -c '` + frame.Reappears + `for k in pci usb directory; do echo "#$k"; f=/etc/pve/mapping/$k.cfg; ` +
		`if [ -e "$f" ] || reappears "$f"; then cat "$f" 2>/dev/null || { reappears "$f" && cat "$f" 2>/dev/null; }; fi; echo; done'`,
}

var probe = frame.Command(siteTimeout, reads...)

// Probe is the command that Read runs: the same text each time.
func Probe() transport.Command { return probe }

// Read reads the guests of a cluster from one of its nodes, in one round trip. The files are the same on all quorate nodes.
func Read(ctx context.Context, node string, conn transport.Conn) (*Site, error) {
	answers, err := frame.Ask(ctx, conn, probe)
	if err != nil {
		return nil, fmt.Errorf("cannot read the guests from %s: %w", node, err)
	}
	return siteOf(node, answers), nil
}

func siteOf(node string, answers frame.Answers) *Site { return siteWith(ha.Of(node, answers), answers) }

func siteWith(state *ha.State, answers frame.Answers) *Site {
	s := &Site{From: state.From, HA: state, Nodes: map[string]*Node{}, NotUnderstood: answers.NotUnderstood()}
	s.Unread = answers.Unread("members", "storages", "datacenter", "users", "mappings", "configs", "replication")
	s.Now, s.Quorate = s.HA.Now, s.HA.Quorate
	for name, why := range s.HA.Unread {
		s.Unread["ha "+name] = why
	}
	var err error
	if s.Members, err = pve.ParseMembers(answers.Text("members")); err != nil {
		s.Unread["members"] = err.Error()
	}
	s.Storages = storage.ParseStorages(answers.Text("storages"))
	s.datacenter(pve.ParseDatacenter(answers.Text("datacenter")))
	s.Pools = storage.ParsePools(answers.Text("users"))
	s.NodeBackups = enabledOnOneNode(slices.Concat(storage.ParseBackupJobs(answers.Text("jobs")), storage.ParseCronJobs(answers.Text("cron"))))
	s.Mappings, s.LiveMappings = parseMappings(string(answers.Text("mappings")))
	s.Guests = ParseConfigs(answers.Text("configs"))
	if s.PolicyOwners = string(answers.Text("policy_owners")); s.PolicyOwners != "" {
		s.Configs = string(answers.Text("configs"))
	}
	s.Space = parseSpace(string(answers.Get("ha_rrd").Text))
	s.join(storage.ParseJobs(answers.Text("replication")))
	return s
}

// datacenter takes the options that concern guests.
func (s *Site) datacenter(options pve.Datacenter) {
	migration, crs := config.ParseProperties(options["migration"], "type"), config.ParseProperties(options["crs"], "ha")
	s.MigrationNetwork, s.MigrationType = migration["network"], migration["type"]
	s.Scheduler, s.AutoRebalance = crs["ha"], config.Bool(crs["ha-auto-rebalance"])
	limits := config.ParseProperties(options["bwlimit"], "default")
	s.MigrationLimit = number(cmp.Or(limits["migration"], limits["default"]), 0)
	s.TagStyle, s.NextID, s.MaxWorkers = options["tag-style"], options["next-id"], number(options["max_workers"], 0)
}

// join brings together what the files say of each guest. A guest that .vmlist has and whose config was not seen moved or came
// while the node was read: it is told as unread, so that nobody takes it for absent.
func (s *Site) join(replication []Job) {
	pools := map[int]string{}
	for name, ids := range s.Pools {
		for _, id := range ids {
			pools[id] = name
		}
	}
	jobs := map[int][]Job{}
	for _, j := range replication {
		jobs[j.Guest] = append(jobs[j.Guest], j)
	}
	bySID := make(map[string]*Guest, len(s.Guests))
	for i := range s.Guests {
		g := &s.Guests[i]
		bySID[g.SID()] = g
		g.Pool, g.Jobs = pools[g.ID], jobs[g.ID]
	}
	for _, r := range s.HA.Resources {
		if g := bySID[r.SID]; g != nil {
			g.Managed.State = r.State
			g.Managed.Service, g.Managed.Known = s.HA.Service(r.SID)
		}
	}
	for _, known := range s.HA.Guests {
		if g := bySID[known.SID]; g != nil {
			g.Status, g.Name = known.Running, cmp.Or(g.Name, known.Name)
		} else {
			s.Unread["configs"] = known.SID + " was migrated or created while the guest configs were being read"
		}
	}
}

// parseSpace reads what is free on the storages of nodes out of .rrd: pve-storage-9.0/NODE/STORAGE:TIME:TOTAL:USED.
func parseSpace(text string) map[string]map[string]int64 {
	out := map[string]map[string]int64{}
	for place, f := range pve.RRDStorages.Rows(text) {
		node, id, ok := strings.Cut(place, "/")
		if !ok || len(f) < 3 {
			continue
		}
		total, err := strconv.ParseInt(f[1], 10, 64)
		used, err2 := strconv.ParseInt(f[2], 10, 64)
		if err != nil || err2 != nil || total <= 0 {
			continue // not known
		}
		if out[node] == nil {
			out[node] = map[string]int64{}
		}
		out[node][id] = max(total-used, 0)
	}
	return out
}

// parseMappings reads the resource mappings: sections whose lines "map" hold a node each, behind "#kind" lines.
// PCI mappings can be marked as able to migrate live (qemu-server since 8.3.9, check_local_resources).
func parseMappings(text string) (out map[string][]string, live map[string]bool) {
	out, live = map[string][]string{}, map[string]bool{}
	kind, name := "", ""
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\r\n")
		switch {
		case strings.HasPrefix(line, "#"):
			kind, name = line[1:], ""
		case line == "":
			name = ""
		case line[0] != ' ' && line[0] != '\t':
			name = strings.TrimSpace(strings.TrimSuffix(line, ":"))
		case name != "":
			key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
			if node := config.ParseProperties(value, "")["node"]; key == "map" && node != "" {
				out[kind+"/"+name] = append(out[kind+"/"+name], node)
			}
			if key == "live-migration-capable" && kind == "pci" {
				live[kind+"/"+name] = value == "" || config.Bool(value)
			}
		}
	}
	return out, live
}
