package siteimport

import (
	"context"
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

// member answers as a node of a cluster that has the node pve2.
type member struct {
	transport.Conn
	name, cluster string
}

func (m member) Run(context.Context, transport.Command) (transport.Result, error) {
	conf := "nodelist {\nnode {\nname: pve2\nnodeid: 2\nring0_addr: 192.0.2.12\n}\n}\n" +
		"totem {\nconfig_version: 1\ncluster_name: " + m.cluster + "\n}\n"
	text := "@@n begin\n@@n id\nhostname " + m.name + "\n@@n rc 0\n@@n conf\n" + conf + "\n@@n rc 0\n@@n end\n"
	return transport.Result{Stdout: []byte(text)}, nil
}

func TestAnAliasIsUsedOnlyIfItLeadsToTheMember(t *testing.T) {
	first := pve.ReadNode(t.Context(), "pve1", member{name: "pve1", cluster: "prod"}, pve.Options{})
	for reached, address := range map[member]string{
		{name: "pve2", cluster: "prod"}: "pve2",
		{name: "pve2", cluster: "test"}: "192.0.2.12",
		{name: "pve3", cluster: "prod"}: "192.0.2.12",
	} {
		w := &writer{Found: &Found{First: "pve1", Conf: first.Conf}}
		w.others(t.Context(), first, Peers{
			HasAlias: func(context.Context, string, string) bool { return true },
			Connect:  func(context.Context, string, string) (transport.Conn, error) { return reached, nil },
		})
		require.Equal(t, address, w.reachedAt("pve2", Login{}))
	}
}

func TestAStrandedGuestIsNamed(t *testing.T) {
	site := &storage.Site{Guests: []pve.Guest{{ID: "100", Node: "pve1"}, {ID: "105", Node: "oldname"}}}
	w := &writer{Found: &Found{First: "pve1", Nodes: []pve.NodeState{{Hostname: "pve1"}}, Storage: site}}
	w.noteStrandedGuests()
	require.Len(t, w.notes, 1)
	require.Regexp(t, "105.*oldname", w.notes[0])
}
