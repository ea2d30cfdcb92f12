package ceph

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/stretchr/testify/require"
)

func TestWhatKeepsDaemonsFromRestarting(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*hosted)
		saw    string
	}{
		"nothing":                  {func(*hosted) {}, ""},
		"a rebooted node left out": {func(d *hosted) { d.old, d.selected = false, false }, ""},
		"an outdated one left out": {func(d *hosted) { d.selected = false }, "not part of this run"},
		"another build":            {func(d *hosted) { d.installed = "19.2.4-pve2" }, "has 19.2.4-pve2"},
		"the next release":         {func(d *hosted) { d.installed = "20.2.1-pve1" }, "release upgrade is unfinished"},
		"the release before":       {func(d *hosted) { d.Version = "18.2.7" }, "release upgrade is unfinished"},
		"an interrupted dpkg":      {func(d *hosted) { d.installed = "" }, "not completely installed"},
		"a downgrade":              {func(d *hosted) { d.Version = "19.2.5" }, "would be downgraded"},
	} {
		d := hosted{Process: ceph.Process{Kind: "mon", Version: "19.2.3"}, installed: "19.2.4-pve1", old: true, selected: true}
		all := []hosted{d, d}
		c.change(&all[1])
		o := judgePoint(all, "squid", true)
		require.Equal(t, c.saw == "", o == nil, name)
		if o != nil {
			require.Contains(t, o.Saw, c.saw, name)
		}
	}
}
