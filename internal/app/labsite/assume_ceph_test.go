package labsite

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules/ceph"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestNodesGetAddressesInCephsNetwork(t *testing.T) {
	const site = `
cluster "lab" {
  node "pve1" {
    address = "192.0.2.11"
    vars    = { %s }
  }
  node "pve2" { address = "192.0.2.12" }
}
runbook "r" {
  cluster = cluster.lab
  task "ceph_init" "ceph" { network = "10.0.3.0/24" }
}`
	for vars, want := range map[string]bool{"": true, `ceph = "10.0.3.7"`: false} {
		file := filepath.Join(t.TempDir(), "site.hcl")
		require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, site, vars), 0o600))
		doc, problems := runbooks.Load(t.Context(), []string{file}, runbooks.Options{Modules: module.NewRegistry(ceph.All()...)})
		require.False(t, problems.HasErrors(), problems)
		links := FreshSpec(doc, Options{Release: DefaultRelease}).Hosts[1].Links
		require.Equal(t, want, slices.Contains(links, "10.0.3.2"), links)
	}
}
