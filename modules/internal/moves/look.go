package moves

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// ReadFrom reads the cluster's guests from a node. One that cannot tell all of it is of no use.
func ReadFrom(ctx context.Context, t module.Target, host string) (*guest.Site, error) {
	return readFrom(ctx, t, host, guest.Read)
}

// siteReader is guest.Read, or a narrower read.
type siteReader = func(context.Context, string, transport.Conn) (*guest.Site, error)

func readFrom(ctx context.Context, t module.Target, host string, read siteReader) (*guest.Site, error) {
	site, err := members.Read(ctx, t, host, read)
	if err != nil {
		return nil, err
	}
	why := site.Missing("configs", "members", "storages", "ha guests")
	unusable := !site.Quorate || why != ""
	if cause := site.NotUnderstood.Err(); cause != nil && unusable {
		return nil, fmt.Errorf("%s: %w", host, cause)
	}
	if !site.Quorate {
		return nil, fmt.Errorf("%s has no quorum: its information about the guests is stale", host)
	}
	if why != "" {
		return nil, fmt.Errorf("%s: %s", host, why)
	}
	return site, nil
}

// Read reads the cluster's guests from the acting node, or from another of its cluster if that one fails.
func Read(ctx context.Context, t module.Target, actor string) (*guest.Site, error) {
	return readFromAny(ctx, t, actor, guest.Read)
}

func readFromAny(ctx context.Context, t module.Target, actor string, read siteReader) (*guest.Site, error) {
	return members.Ask(ctx, members.Peers(t, actor), func(ctx context.Context, node string) (*guest.Site, error) {
		site, err := readFrom(ctx, t, node, read)
		if err == nil && node != actor && !slices.Contains(site.Names(), actor) {
			return nil, fmt.Errorf("%s is not in a cluster with %s", node, actor)
		}
		return site, err
	})
}

// ReadServers finds the guests and nodes on which some nodes depend. witness is asked for the guests.
func ReadServers(ctx context.Context, t module.Target, witness string, nodes []string) (infra.Servers, error) {
	site, err := Read(ctx, t, witness)
	if err != nil {
		return infra.Servers{}, err
	}
	locations, coverage, err := gates.Locate(ctx, t, nodes)
	servers := infra.New(site, gates.ServerRoles(t, site, locations))
	servers.Exports = infra.FindExports(site, locations)
	servers.Coverage = coverage
	return servers, err
}

// Again reads the cluster, and some nodes themselves.
func Again(ctx context.Context, t module.Target, actor string, nodes ...string) (*guest.Site, error) {
	site, err := Read(ctx, t, actor)
	if err != nil {
		return nil, err
	}
	AskNodes(ctx, t, site, nodes)
	return site, nil
}

// readRoute is Again for the guests of the move's source and target. It reads all guests only if the guest is on neither node.
func (m *Move) readRoute(ctx context.Context, t module.Target) (*guest.Site, error) {
	if m.Guest.Node == m.Target { // It has arrived, and a list of both nodes would have each guest twice.
		return Again(ctx, t, m.Actor, m.Target)
	}
	site, err := readFromAny(ctx, t, m.Actor, func(ctx context.Context, node string, conn transport.Conn) (*guest.Site, error) {
		return guest.ReadRoute(ctx, node, conn, m.Guest, m.Target)
	})
	if err != nil {
		return nil, err
	}
	if _, found := site.Guest(m.Guest.ID); !found {
		return Again(ctx, t, m.Actor, m.Guest.Node, m.Target)
	}
	AskNodes(ctx, t, site, []string{m.Guest.Node, m.Target})
	return site, nil
}

// AskNodes lets nodes say what runs on them and what they can run. Nodes that are away are not asked: what stands in their way is
// told by their being away.
func AskNodes(ctx context.Context, t module.Target, site *guest.Site, nodes []string) {
	var online []string
	for _, name := range nodes {
		_, inventoried := t.Site().Host(name)
		if inventoried && site.Online(name) {
			online = lists.AppendNew(online, name)
		}
	}
	site.ReadNodes(ctx, online, t.Conn)
}
