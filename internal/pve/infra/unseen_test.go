package infra

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestANodeWithUnknownAddressesMayBeAStorageServer(t *testing.T) {
	at := func(node, kind, address string) Location {
		return Location{node: node, kind: kind, address: netip.MustParseAddr(address)}
	}
	used := at("pve1", serverKind, "192.0.2.9")
	require.True(t, MayExportUnseen("pve2", []Location{used}))
	require.False(t, MayExportUnseen("pve1", []Location{used}))
	require.False(t, MayExportUnseen("pve2", []Location{used, at("pve2", ownKind, "192.0.2.2")}))
	require.False(t, MayExportUnseen("pve2", []Location{used, at("pve3", ownKind, "192.0.2.9")}))
}
