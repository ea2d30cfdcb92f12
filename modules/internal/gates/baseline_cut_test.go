package gates

import (
	"bytes"
	"testing"
	"testing/synctest"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

func TestABaselineThatIsCutOffKeepsItsEarlierReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := machine.New(machine.Options{Name: "pve1"})
		defer m.Close()
		const hungCeph = `mkdir -p /var/lib/ceph/osd/ceph-0; printf '#!/bin/sh\nsleep 1000\n' >/usr/bin/ceph; chmod +x /usr/bin/ceph; `
		var out bytes.Buffer
		script := hungCeph + "timeout 3 sh -c " + shellescape.Quote(frame.Unbuffered(BaselineReads...))
		m.Shell(t.Context(), script, machine.Proc{Argv: []string{"sh"}, Stdout: &out, Stderr: &out})
		answers := frame.Stored(frame.Answer{Text: out.Bytes()})
		require.False(t, answers.Has("osds"))
		require.True(t, answers.Has("well_failed"))
	})
}
