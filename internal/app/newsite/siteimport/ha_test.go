package siteimport

import (
	"testing"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/stretchr/testify/require"
)

func TestRulesKeepTheirMeaning(t *testing.T) {
	rules := ha.ParseRules([]byte("node-affinity: off\n\taffinity negative\n\tnodes pve1\n\tresources vm:100\n\n" +
		"node-affinity: odd\n\taffinity loose\n\tnodes pve1\n\tresources vm:101\n\n" +
		"node-affinity: old\n\tnodes pve1,pve9\n\tresources vm:102\n"))
	file := hclwrite.NewEmptyFile()
	found := &Found{HA: &ha.State{Rules: rules}, Conf: &pve.CorosyncConf{Nodes: []pve.ConfNode{{Name: "pve1"}}}}
	w := &writer{Found: found, book: file.Body(), tasks: map[string]int{}}
	w.highAvailability()
	require.Len(t, file.Body().Blocks(), 1)
	require.Regexp(t, `(?s)task "ha_rule" "off".*affinity += "negative"`, string(file.Bytes()))
	require.Equal(t, []string{
		`HA rule odd has the affinity "loose", which pxrun does not support`, "HA rule old is not imported: its node pve9 is not in the cluster",
	}, w.notes)
}

func TestAGuestStaysExemptFromRebalancing(t *testing.T) {
	resources := []ha.Resource{{SID: "vm:100", State: "started"}, {SID: "vm:101", State: "started", NoRebalance: true}}
	found := &Found{HA: &ha.State{Resources: resources}, Storage: &storage.Site{Guests: []pve.Guest{{ID: "100"}, {ID: "101"}}}}
	body := hclwrite.NewEmptyFile().Body()
	(&writer{Found: found, book: body, tasks: map[string]int{}}).highAvailability()
	require.Len(t, body.Blocks(), 2)
	require.Nil(t, body.Blocks()[0].Body().GetAttribute("auto_rebalance"))
	require.NotNil(t, body.Blocks()[1].Body().GetAttribute("auto_rebalance"))
}
