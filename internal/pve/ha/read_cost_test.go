package ha_test

import (
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/stretchr/testify/require"
)

func TestUnchangedResourcesAreNotParsedAgain(t *testing.T) {
	var text []byte
	for id := 100; id < 600; id++ {
		text = fmt.Appendf(text, "vm: %d\n\tstate started\n\n", id)
	}
	read := func() []ha.Resource {
		return ha.Of("a", frame.Of(map[string]frame.Answer{"ha_resources": {Text: text}})).Resources
	}
	require.Less(t, testing.AllocsPerRun(1, func() { read()[0].State = "changed by a caller" }), 100.0)
	require.Equal(t, "started", read()[0].State)
	copy(text, "vm: 100\n\tstate stopped")
	require.Equal(t, "stopped", read()[0].State)
}
