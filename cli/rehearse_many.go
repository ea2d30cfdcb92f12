package cli

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/snapshot"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/runbooks"
)

// rehearsedParts divides a rehearsal among the clusters of a site. It is nil if there is nothing to choose.
func (a *app) rehearsedParts(ctx context.Context, o rehearseOptions, doc *runbooks.Document) ([]*controller.Part, error) {
	chosen := len(o.run.split.Clusters) > 0
	switch {
	case doc == nil && chosen:
		return nil, invalid("--cluster needs a site: specify the site files with -i")
	case doc == nil || !chosen && len(doc.Site.Clusters) < 2:
		return nil, nil
	case !chosen && o.run.Runbook != "" && !slices.ContainsFunc(doc.Runbooks, func(r runbooks.RunbookInfo) bool {
		return r.Name == o.run.Runbook && !r.BuiltIn && r.Cluster != ""
	}):
		return nil, invalid("the site has %d clusters: select one with --cluster NAME, or all with --cluster '*'", len(doc.Site.Clusters))
	}
	parts, err := a.controller(o.source.network).Parts(ctx, o.run.request(a), o.run.split)
	if err == nil && len(parts) > 1 && o.file+o.source.host+o.report != "" {
		err = invalid("--snapshot, --report and USER@HOST support only one cluster: select the cluster with --cluster")
	}
	return parts, a.offerRunbooks(err, o.run)
}

// rehearseMany reads the clusters at once, and rehearses on a copy of each in turn. A failure does not hold the others.
func (a *app) rehearseMany(ctx context.Context, o rehearseOptions, doc *runbooks.Document, parts []*controller.Part) error {
	r := o.source.site.request(a)
	stop, err := a.oneLab(ctx, &o.source.network, r)
	if err != nil {
		return err
	}
	defer stop()
	var mu sync.Mutex
	read := map[*controller.Part]rehearsal{}
	all := a.controller(o.source.network)
	if err := all.ReadMany(ctx, parts, func(_ *controller.Controller, p *controller.Part) error {
		source := o.source
		source.cluster = p.Request.Cluster
		s, from, err := a.observe(ctx, source, doc)
		mu.Lock()
		defer mu.Unlock()
		read[p] = rehearsal{s, doc, from}
		return err
	}); err != nil {
		return err
	}
	fan, faults := o.signals.Fan(), o.faults
	defer fan.Close()
	for _, p := range parts {
		if p.Request.Rehearsal = true; p.Err != nil || fan.Interrupted() {
			continue
		}
		o.run.Runbook, o.run.Cluster, o.view = p.Request.Runbook, p.Request.Cluster, all.Alone(p.Request.Cluster).View
		o.faults = slices.DeleteFunc(slices.Clone(faults), func(f askedFault) bool {
			h, _ := doc.Site.Host(f.Target) // any other target is for every copy
			return h.Cluster != "" && h.Cluster != p.Request.Cluster
		})
		p.Began, p.Err = true, fan.Run(ctx, func(ctx context.Context, own *controller.Interrupts) (err error) {
			o.signals = own
			p.Run, err = a.rehearse(ctx, o, read[p])
			return err
		})
		o.announced = true
	}
	if fan.Interrupted() {
		return errors.Join(exitWith(exitInterrupted), all.Outcome(parts))
	}
	return all.Outcome(parts)
}

// rehearsal is a cluster as it was read, its site if there is one, and where it was read from.
type rehearsal struct {
	cluster *snapshot.Snapshot
	doc     *runbooks.Document
	from    string
}

// askedFault is a fault with the text of its --fault.
type askedFault struct {
	lab.Fault
	text string
}
