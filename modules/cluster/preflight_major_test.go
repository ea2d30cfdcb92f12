package cluster

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/stretchr/testify/require"
)

func TestPreflightRefusesANodeWhosePackagesCannotBeRead(t *testing.T) {
	n := readyNode{host: "pve1", answers: frame.Of(map[string]frame.Answer{major.UnfinishedRead.Name: {RC: 124}})}
	found := n.majorUpgrade(false)
	require.Len(t, found, 1)
	require.Equal(t, checkRead, found[0].Check)
	require.Equal(t, pve.Critical, found[0].Severity)
}
