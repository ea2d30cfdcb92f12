package siteimport

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestTheCommentsOnOtherHostsWorkWhenUncommented(t *testing.T) {
	found := &Found{First: "pve1", Nodes: []pve.NodeState{{}}, Storage: &storage.Site{}, Conf: &pve.CorosyncConf{
		ClusterName: "prod", Nodes: []pve.ConfNode{{Name: "pve1", ID: 1, Votes: 1, Links: map[int]string{0: "192.0.2.11"}}},
	}}
	login := Login{User: "root"}
	require.Empty(t, OtherHosts(found, login))

	found.Conf.Device = &pve.ConfDevice{Host: "192.0.2.50"}
	for _, s := range [][3]string{
		{"pbs", "vault", "192.0.2.60"}, {"pbs", "again", "192.0.2.60"}, {"pbs", "beside", "192.0.2.50"}, {"nfs", "nas", "192.0.2.70"},
		{"pbs", "local", "localhost"}, {"pbs", "own", "pve1.example.com"}, {"pbs", "pve1", "far.example.com"}, {"pbs", "prod", "2001:db8::1"},
		{"pbs", "bad", `x"${y}`},
	} {
		found.Storage.Storages = append(found.Storage.Storages, config.Section{Type: s[0], ID: s[1], Values: map[string]string{"server": s[2]}})
	}
	file := hclwrite.NewEmptyFile()
	w := &writer{Found: found, root: file.Body(), cluster: "prod"}
	w.inventory(login)
	w.arbiter(login)
	_, blocks, _ := strings.Cut(OtherHosts(found, login), "\n\n")
	site := filepath.Join(t.TempDir(), "site.hcl")
	require.NoError(t, os.WriteFile(site, append(file.Bytes(), strings.ReplaceAll("\n"+blocks, "\n# ", "\n")...), 0o600))

	doc, problems := runbooks.Load(t.Context(), []string{site}, runbooks.Options{})
	require.Empty(t, problems)
	addresses := map[string]string{}
	for _, h := range doc.Site.Hosts[1:] {
		addresses[h.Name] = h.Address
	}
	require.Equal(t, map[string]string{"arbiter": "192.0.2.50", "vault": "192.0.2.60", "pbs2": "far.example.com", "pbs3": "2001:db8::1"}, addresses)
	require.Equal(t, "host_upgrade", doc.Schedules[0].Runbook)
}
