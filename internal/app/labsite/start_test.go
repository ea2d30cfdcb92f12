package labsite

import (
	"context"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestAnInventoryThatCannotBeSimulatedIsInvalidInput(t *testing.T) {
	doc := &runbooks.Document{Site: &inventory.Site{
		Clusters: []*inventory.Cluster{{Name: "lab", Nodes: []string{"pve1"}}},
		Hosts:    []inventory.Host{{Name: "pve1", Address: "192.0.2.11", Cluster: "lab", Node: &inventory.Node{Votes: 1}}},
	}}
	for _, start := range []func(context.Context, *runbooks.Document, Options) (*lab.Lab, error){Fresh, Sample} {
		_, err := start(t.Context(), doc, Options{Release: "soon"})
		require.ErrorContains(t, err, "the inventory cannot be simulated")
		require.Equal(t, engine.ExitInvalid, controller.ExitCode(err))
	}
}

func TestSampleVMsRunAndHAIsOnlyForSeveralNodes(t *testing.T) {
	for _, g := range sampleGuests([]string{"pve1"}, 100) {
		require.Equal(t, g.Spec.Type != "lxc", g.Spec.Running)
		require.Nil(t, g.HA)
	}
	for _, g := range sampleGuests([]string{"pve1", "pve2"}, 100) {
		require.Equal(t, g.Spec.Type != "lxc", g.Spec.Running)
		require.Equal(t, strings.HasPrefix(g.Spec.Name, "db"), g.HA != nil)
	}
}
