package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/newsite/firstnight"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// chooseSettings finds the upgrade settings of a site that is not written yet.
func (a *app) chooseSettings(ctx context.Context, o networkOptions, net *network, site []byte) (firstnight.Settings, []string, error) {
	c := a.controller(o)
	c.View = controller.SilentView()
	hosts := withoutRunbooks(site)
	nodes := &importedNetwork{network: net}
	defer nodes.opened.close()
	check := func(s firstnight.Settings) readiness.Readiness {
		r, err := unsavedSite(slices.Concat(hosts, []byte(s.HCL())))
		if err != nil {
			return readiness.Readiness{State: readiness.Unknown, Reason: err.Error()}
		}
		doc, err := c.Load(ctx, r, false)
		if err != nil || len(doc.Site.Clusters) == 0 {
			return readiness.Readiness{State: readiness.Unknown, Reason: "cannot load a cluster from the site"}
		}
		r.Cluster, r.Lab = doc.Site.Clusters[0].Name, o.lab
		nodes.imported = doc.Site
		return c.Readiness(ctx, nodes, doc, r)[0]
	}
	var ask firstnight.Ask
	if a.InTerminal && !a.global.json {
		ask = func(question string) (string, error) {
			return a.ask(ctx, strings.Join(lists.Map(strings.Split(question, "\n"), report.Clean), "\n"))
		}
	}
	settings, notes, err := firstnight.Choose(check, ask)
	if err != nil {
		return settings, nil, fmt.Errorf("no answer, so nothing was written: %w", err)
	}
	return settings, notes, context.Cause(ctx)
}

// withoutRunbooks keeps a large site small enough to load as one file.
func withoutRunbooks(site []byte) []byte {
	file, problems := hclwrite.ParseConfig(site, "", hcl.InitialPos)
	if problems.HasErrors() {
		return site
	}
	for _, block := range file.Body().Blocks() {
		if block.Type() == "runbook" {
			file.Body().RemoveBlock(block)
		}
	}
	return file.Bytes()
}

// importedNetwork adds the hosts of an imported site to the network of the import, which knows only the first.
type importedNetwork struct {
	*network
	imported *inventory.Site
	byHost   sync.Map
	opened   closers
}

// Conn implements controller.Network.
func (n *importedNetwork) Conn(ctx context.Context, name string) (transport.Conn, error) {
	stored, _ := n.byHost.Load(name)
	if conn, open := stored.(transport.Conn); open {
		return conn, nil
	}
	h, known := n.imported.Host(name)
	if !known {
		return nil, invalid("%q is not a host of this site", name)
	}
	conn, err := n.Open(ctx, h)
	if err == nil {
		n.opened.add(conn)
		n.byHost.Store(name, conn)
	}
	return conn, err
}
