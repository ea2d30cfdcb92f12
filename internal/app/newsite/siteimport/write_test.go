package siteimport

import (
	"testing"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/stretchr/testify/require"
)

func TestEachNodeKeepsTheAddressAtWhichItWasReached(t *testing.T) {
	conf := &pve.CorosyncConf{Nodes: []pve.ConfNode{
		{Name: "pve1", Links: map[int]string{0: "192.0.2.11"}},
		{Name: "pve2", Links: map[int]string{0: "192.0.2.12"}},
	}}
	for typed, notes := range map[string]int{"192.0.2.12": 0, "100.64.0.12": 1, "pve2.example.org": 1} {
		file := hclwrite.NewEmptyFile()
		found := &Found{First: "pve2", Conf: conf, Nodes: []pve.NodeState{{}, {}}, Storage: &storage.Site{}}
		w := &writer{Found: found, root: file.Body()}
		w.inventory(Login{Address: typed})
		require.Regexp(t, `(?s)address += "192.0.2.11".*address += "`+typed+`"\s+links += \["192.0.2.12"`, string(file.Bytes()))
		require.Len(t, w.notes, notes)
	}
}
