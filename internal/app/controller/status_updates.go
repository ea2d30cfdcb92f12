package controller

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/behind"
	"github.com/pxrun/pxrun/inventory"
)

// UpdateStatus is the result of `pxrun status --updates`. Its texts are not redacted.
type UpdateStatus struct {
	// Machines are those of all sites, the most urgent first.
	Machines []behind.Machine
	// Broken are the sites of a folder that cannot be loaded. Each has only Site and Err.
	Broken []ClusterStatus
}

// Code returns the exit code of the first case that applies. A machine that is behind comes before an unknown one,
// because a site with a Windows VM always has an unknown machine.
func (s UpdateStatus) Code() int {
	has := func(state behind.State) bool {
		return slices.ContainsFunc(s.Machines, func(m behind.Machine) bool { return m.State == state })
	}
	switch {
	case len(s.Broken) > 0:
		return engine.ExitFailed
	case has(behind.Behind):
		return engine.ExitChanges
	case has(behind.Unknown):
		return engine.ExitUnreachable
	}
	return engine.ExitDone
}

// ReadUpdates reads the pending updates of all nodes, guests and other hosts. It is the only read of a Monitor that enters
// guests. Timeout limits each machine. If clusters are selected, the other hosts are omitted.
func (m *Monitor) ReadUpdates(ctx context.Context) (UpdateStatus, error) {
	type result struct {
		machines []behind.Machine
		err      error
	}
	results := wait.All(m.sites, len(m.sites), func(s *monitoredSite) result {
		machines, err := m.readUpdatesOfSite(ctx, s)
		return result{machines, err}
	})
	if ctx.Err() != nil {
		return UpdateStatus{}, context.Cause(ctx)
	}
	var status UpdateStatus
	for i, r := range results {
		switch name := m.sites[i].Name; {
		case r.err == nil:
			status.Machines = append(status.Machines, r.machines...)
		case name == "": // It is the only site.
			return UpdateStatus{}, r.err
		default:
			status.Broken = append(status.Broken, ClusterStatus{Site: name, Err: r.err})
		}
	}
	behind.Sort(status.Machines)
	return status, nil
}

func (m *Monitor) readUpdatesOfSite(ctx context.Context, s *monitoredSite) (_ []behind.Machine, err error) {
	check := firstError
	if s.Name == "" {
		check = m.c.showProblems
	}
	doc, r, err := m.load(ctx, s, check)
	if err != nil {
		return nil, err
	}
	request := behind.Request{Site: doc.Site, Limit: cmp.Or(m.Timeout, behind.DefaultLimit)}
	if wantsAll := s.Request.Cluster == "" && len(m.Clusters) == 0; wantsAll {
		// A host that is a guest has the guest's row.
		request.Hosts = lists.Filter(doc.Site.Hosts, func(h inventory.Host) bool { return h.Cluster == "" && h.Guest == nil })
	}
	if len(doc.Site.Clusters) > 0 || len(request.Hosts) == 0 {
		if request.Clusters, err = m.selectClusters(s, doc, s.Request.Cluster); err != nil || len(request.Clusters) == 0 {
			return nil, err
		}
	}
	net, err := m.c.Connect(ctx, doc, r, m.c.View.Warn)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, net.Close()) }()
	machines := behind.Read(ctx, net, request)
	for i := range machines {
		machines[i].Site = s.Name
	}
	return machines, nil
}
