package ha

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

func TestACommandInJSONReadsLikeAPlainOne(t *testing.T) {
	const queue = `{"node":"pve2","options":{"with-conntrack-state":1},"sid":"vm:100","task":"migrate"}
{"sid":"vm:101","task":"novel"}
{"novel":1}
arm-ha
`
	s := Of("pve1", frame.Of(map[string]frame.Answer{"ha_commands": {Text: []byte(queue)}}))
	require.Equal(t, []string{"migrate vm:100 pve2", "novel vm:101", `{"novel":1}`, "arm-ha"}, s.Pending)
}
