package doctor

import (
	"bytes"
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/readings"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// ReportFormat is the version of the file that Report.Write writes.
const ReportFormat = 1

// Report is what a maintainer needs to reproduce how pxrun has read a cluster.
type Report struct {
	Format  int       `json:"pxrun_report"`
	Version string    `json:"version"`
	Time    time.Time `json:"time"`
	Cluster string    `json:"cluster"`
	Nodes   []Node    `json:"nodes"`
	// Problems has only names, because a message may quote what was masked in the reads.
	Problems []string        `json:"problems"`
	Reads    []readings.Read `json:"reads"`
}

// Node is a node as the site declares it.
type Node struct {
	Name    string   `json:"name"`
	Address string   `json:"address"`
	Links   []string `json:"links,omitempty"`
	Version string   `json:"version,omitempty"`
	// Unreachable says why pxrun could not connect.
	Unreachable string `json:"unreachable,omitempty"`
}

// Collect reads a cluster, and returns the report with a summary for the user. Faults of the cluster are not errors.
func Collect(ctx context.Context, c *controller.Controller, r controller.Request) (Report, []Finding, error) {
	report := Report{Format: ReportFormat, Version: c.Version, Time: c.Now().UTC()}
	var recorder readings.Recorder
	var unreachable, unmasked sync.Map // by node
	d, err := c.Diagnose(ctx, r, func(ctx context.Context, phase string, node inventory.Host, connect engine.Connect) (transport.Conn, error) {
		conn, err := connect(ctx, node.Name)
		if err != nil {
			unreachable.Store(node.Name, err)
			return nil, err
		}
		pve.LearnSecrets(ctx, conn, c.Secrets, node, "report", func(host, _ string) { unmasked.Store(host, true) })
		record := transport.Trace(node.Name, func(t transport.Traced) { recorder.Record(phase, t) })
		return transport.ReadOnly(record(conn)), nil
	})
	if err != nil {
		return report, nil, err
	}
	complete := learnSiteSecrets(ctx, *c, r)
	for _, h := range d.Nodes {
		node := Node{Name: h.Name, Address: h.Address}
		node.Links = lists.Map(h.Node.Links, func(l inventory.Link) string { return l.Address.String() })
		node.Version = lists.First(d.Status.Nodes, func(n pve.NodeReport) bool { return n.Name == h.Name }).PVE
		stored, _ := unreachable.Load(h.Name)
		if err, failed := stored.(error); failed {
			node.Unreachable = err.Error()
			readings.Learn(readings.Question{}, node.Unreachable, c.Secrets)
		}
		if _, failed := unmasked.Load(h.Name); failed {
			complete = false
		}
		report.Cluster = h.Cluster
		report.Nodes = append(report.Nodes, node)
	}
	report.Reads = recorder.Masked(c.Secrets) // this finds more secrets, so it comes first
	mask := func(text string) string { return readings.Mask(readings.Question{}, text, c.Secrets) }
	report.maskSite(mask)
	problems := Problems{}
	for name, message := range ProblemsOf(d) {
		problems[mask(name)] = mask(message)
	}
	report.Problems = append([]string{}, problems.Names()...)
	found := summarize(report, problems)
	if !complete {
		found = append(found, warning("secrets", "some secrets of the site or of /etc/pve/priv could not be read, so the report was not searched for them",
			"search the report for your passwords before you share it"))
	}
	return report, found, nil
}

// maskSite masks the description of the cluster and its nodes.
func (r *Report) maskSite(mask func(string) string) {
	r.Cluster = mask(r.Cluster)
	for i, n := range r.Nodes {
		r.Nodes[i] = Node{
			Name: mask(n.Name), Address: mask(n.Address), Links: lists.Map(n.Links, mask), Version: mask(n.Version), Unreachable: mask(n.Unreachable),
		}
	}
}

// learnSiteSecrets gives the redactor also the secrets that the reads did not need. It reports whether all could be read.
func learnSiteSecrets(ctx context.Context, c controller.Controller, r controller.Request) bool {
	c.AskSecret = nil
	r.Cluster = ""
	_, problems, err := c.Read(ctx, r, true)
	return err == nil && !problems.HasErrors()
}

// Write saves the report. Only its owner can read a new file.
func (r Report) Write(path string) error {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "\t")
	if err := encoder.Encode(r); err != nil {
		return err
	}
	return safefile.WriteFile(path, text.Bytes(), 0o600)
}
