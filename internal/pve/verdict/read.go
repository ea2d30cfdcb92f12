package verdict

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// ReadRecord prints the record, or nothing if there is none.
func ReadRecord() transport.Command {
	return transport.Command{Script: "# the guests as found\n" + frame.ReadIfPresent, Argv: []string{asfound.File}, Timeout: 20 * time.Second, Quiet: true}
}

// Read returns the recorded guests of a cluster that do not run, outside any run. It changes nothing. Without a record, which is
// the usual state, it reads only that file.
func Read(ctx context.Context, nodes []string, connect health.Connector, policy checks.Policy) (down []Verdict, err error) {
	for _, node := range nodes {
		var conn transport.Conn
		var r transport.Result
		if conn, err = connect(ctx, node); err == nil {
			r, err = conn.Run(ctx, ReadRecord())
		}
		if err == nil && r.Exit == 0 {
			return Compare(ctx, r.Stdout, node, nodes, connect, policy)
		}
	}
	return nil, err
}

// Compare is Read for a caller that has read the record's text on the node from.
func Compare(ctx context.Context, text []byte, from string, nodes []string, connect health.Connector, policy checks.Policy) ([]Verdict, error) {
	record, err := asfound.Parse(text)
	if record == nil {
		return nil, err
	}
	c := Cluster{Record: record, Policy: policy}
	conn, err := connect(ctx, from)
	if err == nil {
		c.Site, err = guest.Read(ctx, from, conn)
	}
	if err != nil {
		return nil, err
	}
	nodes = lists.Filter(nodes, c.Site.Online)
	c.Site.Nodes = map[string]*guest.Node{}
	drains := map[string]*drainrecord.Record{}
	for _, f := range wait.All(nodes, 64, func(node string) drainrecord.Facts { return drainrecord.ReadFacts(ctx, node, connect) }) {
		if drains[f.Node] = f.Record; !f.Silent && !f.Unread {
			c.Site.Nodes[f.Node] = &guest.Node{Name: f.Node, Running: runningOf(c.Site, f)}
		}
	}
	ids := slices.DeleteFunc(record.IDs(), c.IsUp)
	if len(ids) == 0 {
		return nil, nil
	}
	c.ReadTraces(ctx, nodes, connect, ids)
	down := lists.Filter(c.Judge(ids), func(v Verdict) bool { return v.Cause != "" && !v.Forgotten })
	for i, v := range down {
		if v.AwaitsReturn() && drains[v.Found.Home] != nil {
			down[i] = v.Held()
		}
	}
	return down, nil
}

func runningOf(site *guest.Site, f drainrecord.Facts) map[int]guest.Kind {
	running := map[int]guest.Kind{}
	for _, g := range site.Guests {
		if g.Node == f.Node && slices.Contains(f.Running, g.SID()) {
			running[g.ID] = g.Kind
		}
	}
	return running
}
