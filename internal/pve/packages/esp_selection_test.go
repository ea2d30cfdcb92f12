package packages

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTheKernelsThatTheBootToolSelects(t *testing.T) {
	all := strings.Fields("6.8.1-1-pve 6.14.1-1-pve 6.14.2-1-pve 6.17.1-1-pve 6.17.2-1-pve 6.17.3-1-pve")
	const newest = " 6.17.2-1-pve 6.17.3-1-pve"
	for name, c := range map[string]struct {
		boot         Boot
		series, want string
	}{
		"the two newest":       {Boot{}, "6.17", newest},
		"the running one":      {Boot{Running: all[3]}, "6.17", all[3] + newest},
		"pinned and added":     {Boot{Pin: all[0], OneShotPin: all[1], Selected: all[2:3]}, "", strings.Join(all[:3], " ") + newest},
		"the previous series":  {Boot{}, "6.8 6.14 6.17", all[2] + newest},
		"a series was removed": {Boot{}, "6.8 6.17", all[0] + newest},
	} {
		s := State{Boot: c.boot, Versions: map[string]string{}}
		s.Boot.Kernels = all
		for series := range strings.FieldsSeq(c.series) {
			s.Versions["proxmox-kernel-"+series] = "1"
		}
		assert.Equal(t, strings.Fields(c.want), s.selectedKernels(), name)
	}
}

func TestAFullPartitionIsWarnedOfOnlyIfARollbackNeedsSpace(t *testing.T) {
	s := State{Boot: Boot{Running: "3", Kernels: []string{"1", "2", "3"}}, ESPs: []ESP{{UUID: "A"}}, KernelSize: 100}
	for wayBack, warnings := range map[string]int{"": 0, "1": 1, "2": 0} {
		s.Boot.WayBack = wayBack
		assert.Len(t, s.espWarnings(), warnings, wayBack)
	}
}
