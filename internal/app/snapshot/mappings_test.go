package snapshot

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestResourceMappingsKeepTheirNodes(t *testing.T) {
	const file = "gpu\n\tdescription private\n\tlive-migration-capable 1\n\tmap description=private,node=pve1\n\tmap id=1:2,node=pve2\n\nnic\n\tmap node=pve3\n"
	require.Equal(t, "gpu\n\tlive-migration-capable 1\n\tmap node=pve1\n\tmap node=pve2\n\nnic\n\tmap node=pve3\n", keep("mapping/pci.cfg", []byte(file)))
}
