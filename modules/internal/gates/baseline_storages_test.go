package gates

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

func TestTheBaselineAsksPvesmUnlessAllStoragesWereJustActive(t *testing.T) {
	type ages map[string]int64 // of pvestatd's reports, in seconds
	for name, c := range map[string]struct {
		config  string
		reports ages
		asks    bool
	}{
		"all active":             {"nfs: nas\n", ages{"pve1/local": 9, "pve1/nas": 9}, false},
		"disabled":               {"nfs: nas\n\tdisable\n", ages{"pve1/local": 0}, false},
		"for other nodes":        {"nfs: nas\n\tnodes pve10,pve2\n", ages{"pve1/local": 0}, false},
		"for this node":          {"nfs: nas\n\tnodes pve2,pve1\n", ages{"pve1/local": 0}, true},
		"explicitly enabled":     {"nfs: nas\n\tdisable 0\n", ages{"pve1/local": 0}, true},
		"after a disabled one":   {"dir: usb\n\tdisable\n\nnfs:nas\n", ages{"pve1/local": 0}, true},
		"active on another node": {"nfs: nas\n", ages{"pve1/local": 0, "pve2/nas": 0}, true},
		"old report":             {"nfs: nas\n", ages{"pve1/local": 0, "pve1/nas": 20}, true},
		"clock was set back":     {"nfs: nas\n", ages{"pve1/local": 0, "pve1/nas": -60}, true},
		"implicit local storage": {"nfs: nas\n", ages{"pve1/nas": 0}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := machine.New(machine.Options{Name: "pve1"})
				defer m.Close()
				var rows []byte
				for place, age := range c.reports {
					rows = fmt.Appendf(rows, "pve-storage-9.0/%s:%d:9:1\n", place, m.Now().Unix()-age)
				}
				require.NoError(t, m.FS.MkdirAll("/etc/pve", 0o755))
				require.NoError(t, m.FS.WriteFile("/etc/pve/.rrd", rows, 0o644))
				require.NoError(t, m.FS.WriteFile("/etc/pve/storage.cfg", []byte(c.config), 0o644))
				require.NoError(t, m.FS.WriteFile("/usr/bin/pvesm", []byte("#!/bin/sh\necho nas nfs inactive 0 0 0 0%\n"), 0o755))

				var out bytes.Buffer
				m.Shell(t.Context(), frame.Unbuffered(BaselineReads...), machine.Proc{Argv: []string{"sh"}, Stdout: &out, Stderr: &out})
				before := ParseBaseline(frame.Stored(frame.Answer{Text: out.Bytes()}))
				require.Equal(t, c.asks, before.had(WellStorages, "nas"))
			})
		})
	}
}
