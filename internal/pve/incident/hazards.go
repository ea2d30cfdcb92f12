package incident

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// vitalDaemons are the daemons whose crash can fence a node, or break its containers.
var vitalDaemons = []string{"corosync", "pve-cluster", "pmxcfs", "watchdog-mux", "pve-ha-lrm", "pve-ha-crm", "lxcfs"}

// IsHazardOn reports whether an incident endangers any guest that runs on a host.
func (i Incident) IsHazardOn(host string) bool {
	if i.Node != host {
		return false
	}
	if i.Kind == Daemon {
		series, _, _ := strings.Cut(cmp.Or(i.Name, i.series()), "@")
		return slices.ContainsFunc(vitalDaemons, func(name string) bool { return strings.HasSuffix(series, ":"+name) })
	}
	return slices.Contains([]Kind{Kernel, Hardware, StorageError, NIC}, i.Kind)
}

// Progress is the part of an update's record that decides whether a node may return to service.
type Progress struct {
	Baseline Baseline   `json:"mark"`
	Open     []Incident `json:"open"`
	Accepted []string   `json:"accepted"`
	// RollingBack is set during a rollback, and has the open incidents of the update.
	RollingBack *Progress `json:"update"`
}

// FindHazards returns the unaccepted incidents that endanger guests, and that a node has had since its guests left.
// If left is zero, no guest is waiting to return, and nothing is read.
func (p Progress) FindHazards(ctx context.Context, conn transport.Conn, host string, left time.Time) ([]Incident, error) {
	baseline, known := p.Baseline.Nodes[host]
	if !known || left.IsZero() {
		return nil, nil
	}
	n, err := readFaults(ctx, conn, host, p.Baseline)
	if err != nil {
		return nil, err
	}
	rebooted := n.boot != baseline.Boot
	if rebooted {
		n.restart.At = n.booted
	}
	s := search{Reading: Reading{nodes: []node{n}}, mark: p.Baseline, run: Run{Upgrading: true}}.withFaults()
	recorded := p.Open
	if p.RollingBack != nil {
		s.run.OfUpdate = func(i Incident) bool { return !rebooted || i.At.Before(n.booted) }
		if _, rolledBack := n.updatedAt(baseline.At); !rolledBack {
			recorded = slices.Concat(recorded, p.RollingBack.Open)
		}
	}
	logged := lists.Filter(s.faults(n), func(c candidate) bool { return c.At.After(baseline.At) })
	found := lists.Map(s.undismissed(logged), func(c candidate) Incident { return c.Incident })
	found = lists.Map(merged(found), s.complete)
	recorded = lists.Filter(recorded, func(i Incident) bool { return !slices.ContainsFunc(found, i.Repeats) })
	return lists.Filter(Open(slices.Concat(found, recorded), p.Accepted), func(i Incident) bool {
		return i.IsHazardOn(host) && !i.At.Before(left)
	}), nil
}

// readFaults reads only what the rules for logged faults need. Unlike Look, it waits for no storage and no guest agent.
// A log that cannot be read shows no fault; the next full reading reports that log.
func readFaults(ctx context.Context, conn transport.Conn, host string, since Baseline) (node, error) {
	answers, err := frame.Ask(ctx, conn, frame.Command(2*time.Minute, faultReads(host, since)...))
	if err != nil {
		return node{}, err
	}
	text := func(name string) string { return strings.TrimSpace(string(answers.Text(name))) }
	seconds, _ := strconv.ParseInt(text("i_now"), 10, 64) // the journal's entries have their own times
	return nodeOf(pve.NodeState{Host: host, BootID: text("i_boot_id"), Time: time.Unix(seconds, 0)}, answers), nil
}

func faultReads(host string, since Baseline) []frame.Read {
	unused := []string{"i_agents", "i_backups", "i_backup_jobs", "i_replication", "i_running", "i_ct_devices"}
	all := reads(since.Nodes[host], since.Faults == nil)
	needed := lists.Filter(all, func(r frame.Read) bool { return !slices.Contains(unused, r.Name) })
	return append(needed, shell("i_boot_id", "cat /proc/sys/kernel/random/boot_id"), shell("i_now", "date +%s"))
}
