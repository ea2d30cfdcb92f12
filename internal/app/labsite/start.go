package labsite

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/snapshot"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/runbooks"
)

// Defaults of labs. A join takes 20 s of a node's time; at this speed it is watched without waiting for it.
const (
	DefaultSpeed   = 20
	DefaultRelease = "9.1.8"
)

// Options are what every kind of lab is made with.
type Options struct {
	// Master is the node of the HA manager in a Sample of one cluster. The default is the first node.
	Master  string
	Release string  // of Proxmox VE; a copy has that of its snapshot
	Speed   float64 // how many times faster than real time it runs
	Seed    uint64
	Updates []string // what the repositories offer; in a copy, besides what the snapshot knows of
	// SkipFindings leaves out of a copy what matters only to a major upgrade, which takes time to copy.
	SkipFindings bool
	// Cabling, if set, gives the nodes of a copy the bonds and VLANs that this site declares: a snapshot has only addresses.
	Cabling *runbooks.Document
	// Tasks, if set, gives a copy stand-ins for what the tasks of this site expect and no snapshot has.
	Tasks *runbooks.Document
	// Runbook is the runbook for which a temporary lab is started; "" if there is none.
	Runbook string
	// InMemory opens no ports, so that the lab can run in simulated time. Lab.Accept takes its connections.
	InMemory bool

	subscribed bool // the site takes working repositories as given
	lost       bool // nothing of lostKinds is assumed
	onZFS      bool // the nodes are installed on ZFS

	placeholders bool // the guests that an imported site lists exist
}

// Fresh starts a lab in which nodes are freshly installed and in no cluster.
func Fresh(ctx context.Context, doc *runbooks.Document, o Options) (*lab.Lab, error) {
	spec, _ := siteSpec(doc, o, true)
	reloads := assume(&spec, doc, o)
	return o.start(ctx, "inventory", spec, reloads)
}

// maintenanceRunbooks are the built-in runbooks that need nothing but a running cluster.
var maintenanceRunbooks = []string{"rolling_upgrade", "rolling_reboot", "rolling_restart", "maintenance", "health_check", "cluster_stop"}

// AsAssumed is Fresh, unless the site takes its clusters for granted.
func AsAssumed(ctx context.Context, doc *runbooks.Document, o Options) (*lab.Lab, error) {
	inService := slices.Contains(maintenanceRunbooks, o.Runbook) && len(declarations(doc, "cluster_create", "node_join")) == 0
	needsPackages := inService || len(declarations(doc, "apt_repository", "upgrade")) > 0
	o.subscribed = len(declarations(doc, "repository")) == 0 && needsPackages
	o.placeholders = true
	assumed := inService || assumesCluster(doc)
	existing := lists.Filter(doc.Site.Clusters, func(c *inventory.Cluster) bool {
		return assumed && len(c.Nodes) > 1 || describesRunning(doc, c.Name)
	})
	if len(existing) == 0 {
		return Fresh(ctx, doc, o)
	}
	spec, wirings := siteSpec(doc, o, false)
	var clusters []lab.Formed
	for _, c := range existing {
		var setup Setup
		if describesRunning(doc, c.Name) {
			setup.QDevice = declaredArbiter(doc, c)
		}
		g, err := grow(spec, doc.Site, c, setup, o.Release)
		if err != nil {
			return nil, err
		}
		g.formed.Node, g.formed.Files["storage.cfg"] = c.Nodes[0], installedStorages(o.Release)
		spec, clusters = g.spec, append(clusters, g.formed)
		spec.Assumed = append(spec.Assumed, "cluster "+c.Name)
	}
	wirings = append(wirings, assume(&spec, doc, o, clusters...)...)
	return o.start(ctx, "inventory", spec, wirings, clusters...)
}

// assumesCluster reports whether a site declares anything of a whole cluster, and has no task that forms one.
func assumesCluster(doc *runbooks.Document) bool {
	if len(declarations(doc, "cluster_create", "node_join")) > 0 {
		return false
	}
	ofCluster := func(t *engine.Task) bool {
		if t.Module == nil || t.Module.Spec().Name == "corosync_link" { // a formed lab has the links, so nothing would be tried
			return false
		}
		return t.Module.Spec().Scope == module.PerCluster && t.Module.Spec().Purpose == module.State
	}
	for _, book := range doc.Builds() {
		if slices.ContainsFunc(book.Tasks(), ofCluster) {
			return true
		}
	}
	return false
}

// FreshSpec describes the lab that Fresh starts.
func FreshSpec(doc *runbooks.Document, o Options) lab.Spec {
	spec, _ := siteSpec(doc, o, true)
	assume(&spec, doc, o)
	return spec
}

// Formed starts a lab in which one cluster of the site is in service.
func Formed(ctx context.Context, doc *runbooks.Document, c *inventory.Cluster, s Setup, o Options) (*lab.Lab, error) {
	spec, wirings := siteSpec(doc, o, false)
	g, err := grow(spec, doc.Site, c, s, o.Release)
	if err != nil {
		return nil, err
	}
	g.formed.Node = c.Nodes[0]
	wirings = append(wirings, assume(&g.spec, doc, o, g.formed)...)
	return o.start(ctx, "inventory", g.spec, wirings, g.formed)
}

// Sample starts a lab in which every cluster of the site is in service, with a few guests and updates waiting.
func Sample(ctx context.Context, doc *runbooks.Document, o Options) (*lab.Lab, error) {
	spec, wirings := siteSpec(doc, o, false)
	o.placeholders = true
	spec, clusters, err := sampleSpec(spec, doc, o)
	if err != nil {
		return nil, err
	}
	wirings = append(wirings, assume(&spec, doc, o, clusters...)...)
	return o.start(ctx, "inventory", spec, wirings, clusters...)
}

// Copy starts a lab in the state of a snapshot, with the site's other hosts. notes say what it lacks of the original.
func Copy(
	ctx context.Context, s *snapshot.Snapshot, site *inventory.Site, o Options,
) (_ *lab.Lab, notes []string, err error) {
	if err := sameNodes(s, site); err != nil {
		return nil, nil, err
	}
	c, err := copyOf(s, site, o.Speed, o.Seed)
	if err != nil {
		return nil, nil, err
	}
	c.update(o.Updates)
	if o.Tasks != nil {
		addWanted(&c.spec, o.Tasks)
		c.assumeUnseen(o.Tasks)
	}
	if o.SkipFindings {
		c.surveyed = nil
	}
	c.addBackups(s, nil)
	wirings := c.cableAsDeclared(o)
	made, err := o.start(ctx, "cluster", c.spec, wirings, c.formed)
	if err != nil {
		return nil, nil, err
	}
	if err := errors.Join(c.copyProgress(ctx, made, s), c.copyUpgrade(ctx, made)); err != nil {
		made.Close()
		return nil, nil, fmt.Errorf("the cluster cannot be simulated: %w", err)
	}
	return made, c.notes, c.putBackups(made)
}

// cableAsDeclared follows Options.Cabling for the nodes whose links are in its network tasks.
func (c *copied) cableAsDeclared(o Options) []wiring {
	if o.Cabling == nil {
		return nil
	}
	c.note("the firewall, users, certificates and other settings: the site's plan creates them again, so the plan is longer than on the real cluster")
	declared, wirings := siteSpec(o.Cabling, o, false)
	for _, d := range declared.Hosts {
		h := machineOf(&c.spec, d.Name)
		if h != nil && slices.ContainsFunc(wirings, func(w wiring) bool { return w.node == d.Name }) {
			h.Interfaces, h.NICs, h.Links, h.Bridges, h.MTU = nil, d.NICs, d.Links, d.Bridges, d.MTU
			c.spec.MTU = max(c.spec.MTU, declared.MTU)
			c.note("the real network of %s: the simulation uses the network that the site declares", d.Name)
		}
	}
	return wirings
}

// siteSpec describes the hosts of a site, with what its storage and network tasks need.
func siteSpec(doc *runbooks.Document, o Options, fresh bool) (lab.Spec, []wiring) {
	spec := labSpec(doc.Site, o.Release, o.Speed, o.Seed)
	useDeclaredAddresses(&spec, doc)
	addBackends(&spec, doc)
	addDisks(&spec, doc)
	addWanted(&spec, doc)
	wirings := addNICs(&spec, doc, fresh)
	for i, h := range spec.Hosts {
		spec.Hosts[i].Updates = o.Updates
		if own, _ := doc.Site.Host(h.Name); o.subscribed && own.Node != nil && own.Node.Lab.Has == nil {
			spec.Hosts[i].Subscription, spec.Assumed = labSubscription, append(spec.Assumed, "subscription key")
		}
		for _, nic := range h.NICs {
			if !strings.HasPrefix(nic.Name, "nic") {
				spec.Assumed = append(spec.Assumed, "NIC "+nic.Name)
			}
		}
		for _, pool := range slices.Concat(h.Pools, h.Groups) {
			spec.Assumed = append(spec.Assumed, aDiskPool+" "+pool)
		}
	}
	return spec, wirings
}

// start makes a lab, starts it and forms its clusters. source names what spec was made of, for errors.
func (o Options) start(ctx context.Context, source string, spec lab.Spec, wirings []wiring, clusters ...lab.Formed) (*lab.Lab, error) {
	made, err := lab.New(spec)
	if err != nil {
		return nil, controller.Invalid("the %s cannot be simulated: %w", source, err)
	}
	if !o.InMemory {
		if err := made.Start(ctx); err != nil {
			made.Close()
			return nil, err
		}
	}
	for _, w := range wirings {
		if err := w.apply(ctx, made); err != nil {
			made.Close()
			return nil, controller.Invalid("the network of %s cannot be simulated: %w", w.node, err)
		}
	}
	if len(clusters) > 1 && spec.Speed > 0 && spec.Speed < DefaultSpeed { // each waits for its daemons, one after the other
		made.SetSpeed(2 * DefaultSpeed)
		defer made.SetSpeed(spec.Speed)
	}
	for _, c := range clusters {
		if err := made.Form(ctx, c); err != nil {
			made.Close()
			if c.Node != "" {
				return nil, fmt.Errorf("the cluster of %s cannot be simulated: %w", c.Node, err)
			}
			return nil, fmt.Errorf("the cluster cannot be simulated: %w", err)
		}
	}
	return made, nil
}

// Clock goes by the time of a lab: what a run waits for passes as fast, and durations are those that the nodes would take.
func Clock(made *lab.Lab, now func() time.Time) engine.Clock {
	began, zero := now(), made.Clock().Elapsed()
	return engine.Clock{
		Now:   func() time.Time { return began.Add(made.Clock().Elapsed() - zero) },
		Sleep: made.Clock().Sleep,
	}
}
