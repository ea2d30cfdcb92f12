package report

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// Metrics writes the state of clusters in the text format of Prometheus, for a file that node_exporter picks up or for a
// monitoring that runs commands. Units are in the names.
func Metrics(w io.Writer, clusters ...Cluster) error {
	g := NewGauges()
	for _, c := range clusters {
		g.AddCluster(c)
	}
	return g.Write(w)
}

// Gauges collects the metrics of clusters, and others beside them.
type Gauges struct{ families map[string][]byte } // the lines of each gauge, by its name

// NewGauges returns an empty collection.
func NewGauges() *Gauges { return &Gauges{map[string][]byte{}} }

// AddCluster adds all metrics of a cluster.
func (g *Gauges) AddCluster(c Cluster) { (&metrics{families: g.families}).cluster(c) }

// Add adds a value of the gauge pxrun_NAME. labels are names and values in turn.
func (g *Gauges) Add(name, help string, value float64, labels ...string) {
	(&metrics{families: g.families}).set(name, help, value, labels...)
}

// AddBool is Add with 1 or 0.
func (g *Gauges) AddBool(name, help string, value bool, labels ...string) {
	g.Add(name, help, truth(value), labels...)
}

// AddLastSuccess adds the time of a schedule's last success, which is zero if there was none.
func (g *Gauges) AddLastSuccess(t time.Time, labels ...string) {
	(&metrics{families: g.families}).lastSuccess(t, labels...)
}

// Write writes the gauges in the text format of Prometheus, sorted by name.
func (g *Gauges) Write(w io.Writer) error {
	for _, name := range slices.Sorted(maps.Keys(g.families)) {
		if _, err := w.Write(g.families[name]); err != nil {
			return fmt.Errorf("metrics: %w", err)
		}
	}
	return nil
}

type metrics struct {
	labels   []string // of the cluster that is being added
	families map[string][]byte
}

func (m *metrics) cluster(c Cluster) {
	r := c.Report
	m.labels = []string{"cluster", r.Cluster}
	if c.Site != "" {
		m.labels = append(m.labels, "site", c.Site)
	}
	m.set("status_error", "Whether the site's files or the state folder could not be read.", truth(c.Err != nil))
	if c.Err != nil {
		return
	}
	m.votes(r)
	m.problems(r)
	m.readiness(r.Readiness)
	for _, name := range slices.Sorted(maps.Keys(c.LastSuccess)) {
		m.lastSuccess(c.LastSuccess[name], "schedule", name)
	}
	for _, n := range r.Nodes {
		m.node(n)
	}
	for _, l := range r.Loads {
		m.load(l)
	}
	m.services(r)
	if r.Maintenance != nil {
		m.addMaintenance(r.Maintenance)
	}
}

func (m *metrics) lastSuccess(t time.Time, labels ...string) {
	const help = "End time of the schedule's last successful run; 0 if none is recorded."
	m.set("schedule_last_success_timestamp_seconds", help, float64(max(t.Unix(), 0)), labels...)
}

// set adds a value of a gauge. labels are names and values in turn; every value has the cluster too.
func (m *metrics) set(name, help string, value float64, labels ...string) {
	name = "pxrun_" + name
	text := m.families[name]
	if text == nil {
		text = fmt.Appendf(nil, "# HELP %s %s\n# TYPE %[1]s gauge\n", name, helpEscaper.Replace(help))
	}
	var pairs []string
	for pair := range slices.Chunk(slices.Concat(m.labels, labels), 2) {
		pairs = append(pairs, pair[0]+`="`+labelEscaper.Replace(pair[1])+`"`)
	}
	sample := name
	if len(pairs) > 0 {
		sample += "{" + strings.Join(pairs, ",") + "}"
	}
	m.families[name] = fmt.Appendf(text, "%s %g\n", sample, value)
}

var (
	helpEscaper  = strings.NewReplacer(`\`, `\\`, "\n", `\n`)
	labelEscaper = strings.NewReplacer(`\`, `\\`, "\n", `\n`, `"`, `\"`)
)

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func (m *metrics) votes(r health.Report) {
	m.set("cluster_quorate", "Whether a reachable node is quorate.", truth(r.Quorate))
	m.set("cluster_votes", "Votes present.", float64(r.Votes.Total))
	m.set("cluster_votes_expected", "Expected votes.", float64(r.Votes.Expected))
	m.set("cluster_votes_needed", "Votes that quorum needs.", float64(r.Votes.Quorum))
	m.set("cluster_bearable_failures", "Number of nodes that may fail before quorum is lost; -1 if quorum is already lost.", float64(r.Votes.Bearable))
	m.set("cluster_config_version", "Version of corosync.conf.", float64(r.Version))
	if r.Votes.Device != "" {
		m.set("qdevice_casting", "Whether the QDevice casts its vote.", truth(r.Votes.DeviceOnline))
	}
	counts := map[pve.Severity]int{pve.Critical: 0, pve.Warning: 0, pve.Info: 0}
	for _, f := range unaccepted(r.Findings) {
		counts[f.Severity]++
	}
	for _, severity := range []pve.Severity{pve.Critical, pve.Warning, pve.Info} {
		m.set("findings", "Findings by severity.", float64(counts[severity]), "severity", string(severity))
	}
}

func (m *metrics) node(n pve.NodeReport) {
	m.set("node_reachable", "Whether the node responded.", truth(n.Error == ""), "node", n.Name)
	m.set("node_online", "Whether the other nodes report the node as online.", truth(n.Online), "node", n.Name)
	m.set("node_quorate", "Whether the node itself is quorate.", truth(n.Quorate), "node", n.Name)
	for _, unit := range slices.Sorted(maps.Keys(n.Services)) {
		m.set("node_service_up", "Whether a service is running.", truth(n.Services[unit]), "node", n.Name, "service", unit)
	}
	for _, l := range n.Links {
		labels := []string{"node", n.Name, "peer", fmt.Sprint(l.NodeID), "link", fmt.Sprint(l.Link)}
		m.set("link_up", "Whether a corosync link is connected. The label 'peer' is the ID of the other node.", truth(l.Connected), labels...)
		m.set("link_rtt_seconds", "Round-trip time of a corosync link.", l.RTT.Seconds(), labels...)
	}
}

func (m *metrics) load(l health.Load) {
	m.set("node_uptime_seconds", "Time since the node started.", l.Uptime.Seconds(), "node", l.Node)
	m.set("node_load1", "One-minute load average.", l.Load, "node", l.Node)
	m.set("node_memory_bytes", "Memory.", float64(l.MemoryTotal), "node", l.Node)
	m.set("node_memory_available_bytes", "Memory available to programs.", float64(l.MemoryFree), "node", l.Node)
	m.set("node_root_bytes", "Size of the root file system.", float64(l.RootTotal), "node", l.Node)
	m.set("node_root_used_bytes", "Used space of the root file system.", float64(l.RootUsed), "node", l.Node)
	m.set("node_kernel_pending", "Whether the next boot uses a different kernel.", truth(l.PendingKernel != ""), "node", l.Node)
}

func (m *metrics) services(r health.Report) {
	m.set("guests", "Guests of the cluster.", float64(r.Guests.Total))
	m.set("guests_running", "Running guests.", float64(r.Guests.Running))
	m.set("guests_locked", "Number of guests that are locked by a task.", float64(r.Guests.Locked))
	if h := r.HA; h != nil {
		m.set("ha_resources", "Guests under HA.", float64(h.Resources))
		for _, state := range slices.Sorted(maps.Keys(h.States)) {
			m.set("ha_services", "HA services by state.", float64(h.States[state]), "state", state)
		}
		m.set("ha_nodes_in_maintenance", "Nodes in maintenance.", float64(len(h.Maintenance)))
	}
	if c := r.Ceph; c != nil {
		m.set("ceph_healthy", "Whether Ceph reports HEALTH_OK.", truth(c.Health == "HEALTH_OK"))
		m.set("ceph_monitors", "Monitors.", float64(c.Mons))
		m.set("ceph_monitors_in_quorum", "Monitors in quorum.", float64(c.InQuorum))
		m.set("ceph_osds", "OSDs.", float64(c.OSDs))
		m.set("ceph_osds_up", "OSDs that are up.", float64(c.Up))
		m.set("ceph_osds_in", "OSDs that are in.", float64(c.In))
		m.set("ceph_pgs_clean", "Whether all placement groups are active and clean.", truth(c.NotClean == ""))
		m.set("ceph_bytes", "Capacity.", float64(c.Bytes))
		m.set("ceph_used_bytes", "Used space.", float64(c.Used))
	}
	for _, s := range r.Storages {
		m.set("storage_missing_nodes", "Number of nodes on which the storage is expected but missing.", float64(len(s.Missing)), "storage", s.ID, "type", s.Type)
		if s.Total > 0 {
			m.set("storage_bytes", "Size.", float64(s.Total), "storage", s.ID, "type", s.Type)
			m.set("storage_used_bytes", "Used space.", float64(s.Used), "storage", s.ID, "type", s.Type)
		}
	}
}
