package labsite

import (
	"testing"

	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestHostsWithNamesKeepTheirAddressesWhenOneIsPutFirst(t *testing.T) {
	all := []inventory.Host{{Name: "new", Address: "new.invalid"}, {Name: "old", Address: "old.invalid"}}
	has := labSpec(&inventory.Site{Hosts: all[1:]}, DefaultRelease, 1, 1)
	doc := &runbooks.Document{Site: &inventory.Site{Hosts: all}}
	hosts, err := NewHosts(t.Context(), has, doc)
	require.NoError(t, err)
	require.Len(t, hosts, 1)
	has.Hosts = append(has.Hosts, hosts[0].Spec)
	require.NoError(t, has.Validate())
	for _, h := range NewAccess(doc.Site, lab.Access{Spec: has}, nil).Site.Hosts {
		require.Equal(t, machineOf(&has, h.Name).Address, h.Address)
	}
}
