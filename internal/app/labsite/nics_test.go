package labsite

import (
	"context"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/hardware"
	"github.com/pxrun/pxrun/modules/network"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

const cabledSite = `
cluster "lab" {
  node "pve1" {
    address = "192.0.2.11"
    links   = ["10.0.1.1"]
  }
}
runbook "site" {
  cluster = cluster.lab
  task "network" "nodes" {
    bond "bond0" {
      members = ["eno1", "eno2"]
      mode    = "lacp"
      mtu     = 9000
    }
    bridge "vmbr0" { ports = ["bond0"] }
    bridge "guests" { ports = ["eno3"] }
    bridge "inner" {}
    vlan "bond0.20" { address = "${self.links[0]}/24" }
  }
}
`

func TestNodesAreCabledAsNetworkTasksExpect(t *testing.T) {
	file := filepath.Join(t.TempDir(), "site.hcl")
	require.NoError(t, os.WriteFile(file, []byte(cabledSite), 0o600))
	modules := module.NewRegistry(network.All()...)
	doc, problems := runbooks.Load(t.Context(), []string{file}, runbooks.Options{Modules: modules})
	require.False(t, problems.HasErrors(), problems)

	formed, err := Formed(t.Context(), doc, doc.Site.Clusters[0], Setup{}, Options{Release: DefaultRelease, Speed: 1000})
	require.NoError(t, err)
	defer formed.Close()
	holders := map[string][]netip.Prefix{}
	for _, one := range formed.Machine("pve1").Interfaces() {
		holders[one.Name] = one.Addrs
	}
	require.Equal(t, []netip.Prefix{netip.MustParsePrefix("10.0.1.1/24")}, holders["bond0.20"], "a node in service has its links")
	require.NotContains(t, holders, "vmbr1")

	spec := FreshSpec(doc, Options{Release: DefaultRelease})
	trunk := map[int][]netip.Prefix{0: {netip.MustParsePrefix("192.0.2.0/24")}, 20: {netip.MustParsePrefix("10.0.1.0/24")}}
	require.Equal(t, []hardware.NIC{
		{Name: "eno1", Networks: trunk}, {Name: "eno2", Networks: trunk}, {Name: "eno3", Networks: map[int][]netip.Prefix{}},
	}, spec.Hosts[0].NICs)
	require.Equal(t, 9000, spec.MTU)

	made, err := lab.New(spec)
	require.NoError(t, err)
	defer made.Close()
	require.Equal(t, []netip.Addr{netip.MustParseAddr("192.0.2.11")}, made.Machine("pve1").Addresses())
	text, err := made.Machine("pve1").FS.ReadFile("/etc/network/interfaces")
	require.NoError(t, err)
	require.Contains(t, string(text), "bridge-ports eno1\n")
	require.NotContains(t, string(text), "mtu")
}

func TestAHostThatMovesStartsAtItsPreviousAddress(t *testing.T) {
	site := &inventory.Site{Hosts: []inventory.Host{
		{Name: "moves", Address: "192.0.2.21", PreviousAddress: "192.0.2.11"}, {Name: "stays", Address: "192.0.2.12"},
	}}
	require.Equal(t, "192.0.2.11", labSpec(site, DefaultRelease, 1, 1).Hosts[0].Address)
	var dialed []string
	access := NewAccess(site, lab.Access{}, func(_ context.Context, _, addr string) (net.Conn, error) {
		dialed = append(dialed, addr)
		return nil, net.ErrClosed
	})
	for _, address := range []string{access.Site.Hosts[0].Address, access.Site.Hosts[0].PreviousAddress, "192.0.2.12"} {
		_, err := access.DialContext(t.Context(), "tcp", address+":22")
		require.ErrorIs(t, err, net.ErrClosed)
	}
	require.Equal(t, []string{"192.0.2.21:22", "192.0.2.11:22", "stays:22"}, dialed)
}
