package guest

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

func TestARMProcessorsAreToldApart(t *testing.T) {
	node := func(part string) *Node {
		text := "CPU implementer\t: 0x41\nCPU part\t: " + part + "\n\narch: aarch64\n"
		return ParseNode("pve1", frame.Of(map[string]frame.Answer{"cpu": {Text: []byte(text)}}))
	}
	require.Equal(t, ARM, node("0xd0c").Arch)
	require.True(t, sameDesign(node("0xd0c"), node("0xd0c")))
	require.False(t, sameDesign(node("0xd0c"), node("0xd4f")))
}
