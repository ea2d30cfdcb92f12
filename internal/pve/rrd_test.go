package pve_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/stretchr/testify/require"
)

func TestTheNewestRowOfRRDCounts(t *testing.T) {
	for _, tt := range []struct {
		name         string
		kind         pve.RRDKind
		newer, older string
	}{
		{"a guest that has started", pve.RRDGuests, "pve-vm-9.0/100:129:db:running:0:1798234775:1", "pve2.3-vm/100:0:db:stopped:0:1798234645:1"},
		{"a guest that went back to 8", pve.RRDGuests, "pve2.3-vm/100:5:db:running:0:1798234775:1", "pve-vm-9.0/100:0:db:stopped:0:1798234645:1"},
		{"the same second", pve.RRDGuests, "pve-vm-9.0/100:1:db:running:0:1798234775:1", "pve2.3-vm/100:0:db:stopped:0:1798234775:1"},
		{"a node after its upgrade", pve.RRDNodes, "pve-node-9.0/100:60::1798234775:0.1", "pve2-node/100:900000::1798234645:0.2"},
		{"a storage", pve.RRDStorages, "pve-storage-9.0/100:1798234775:10:5", "pve2-storage/100:1798234645:10:1"},
	} {
		for _, text := range []string{tt.newer + "\n" + tt.older + "\n\x00", tt.older + "\n" + tt.newer + "\nother/1:2\n"} {
			require.Equal(t, map[string][]string{"100": strings.Split(tt.newer, ":")[1:]}, tt.kind.Rows(text), tt.name)
		}
	}
}
