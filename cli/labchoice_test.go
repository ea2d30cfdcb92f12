package cli

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/app/background"
	"github.com/stretchr/testify/require"
)

func TestTheEnvironmentChoosesTheLab(t *testing.T) {
	for _, tt := range []struct {
		value, line  string
		lab, invalid bool
	}{
		{value: "1", line: "apply", lab: true},
		{value: "TRUE", line: "runs cancel", lab: true},
		{value: "1", line: "schedule tick", lab: true},
		{value: "1", line: "init root@pve1", lab: true},
		{value: "0", line: "apply"},
		{value: "0", line: "apply --lab", lab: true},
		{value: "1", line: "apply --lab=false"},
		{value: "1", line: "apply --" + background.WorkerFlag},
		{value: "1", line: "resume --after-boot"},
		{value: "1", line: "schedule work nightly"},
		{value: "1", line: "init --example three-nodes"},
		{value: "1", line: "import --ansible hosts"},
		{value: "l", line: "apply", invalid: true},
		{value: "l", line: "validate"},
		{line: "exec all -- uptime --lab", invalid: true},
		{line: "run a.lua -- --lab=true", invalid: true},
		{line: "exec all --lab=false -- pxrun plan --lab"},
		{line: "exec all --lab -- pxrun plan --lab", lab: true},
		{value: "1", line: "exec all -- uptime --lab", lab: true},
		{line: "exec all -- blkid --label root"},
	} {
		s, _, _ := quietStreams(t, labVariable+"="+tt.value)
		a := &app{Streams: s}
		cmd, words, err := newRootCommand(a).Find(strings.Fields(tt.line))
		require.NoError(t, err)
		require.NoError(t, cmd.ParseFlags(words))
		require.Equal(t, tt.invalid, a.chooseLab(cmd, cmd.Flags().Args()) != nil, tt)
		require.Equal(t, tt.lab, a.look().Lab, tt)
	}
}
