package incident

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// One alternative without an anchor makes journalctl ten times slower for the whole table.
func TestEveryDeviceMessageIsAnchored(t *testing.T) {
	for _, m := range slices.Concat(deviceMessages, requestMessages, poolMessages, correctedMessages, iommuMessages, hardwareMessages) {
		require.Regexp(t, `^\^`, m.pattern.String())
	}
}

func TestAFaultIsSelectedAfterAPrefixButNotInAValue(t *testing.T) {
	for line, want := range map[string]bool{
		"watchdog: BUG: soft lockup - CPU#3 stuck for 26s! [kvm:4242]":              true,
		"watchdog: CPU3: Watchdog detected hard LOCKUP on cpu 3":                    true,
		"rcu: INFO: rcu_preempt self-detected stall on CPU":                         true,
		"device-mapper: multipath: 252:5: Failing path 8:32.":                       true,
		"iommu ivhd0: AMD-Vi: Event logged [IOTLB_INV_TIMEOUT device=0000:03:00.0]": true,
		`audit: type=1400 audit(1.2:3): apparmor="DENIED" name="/hard LOCKUP"`:      false,
	} {
		selects := func(s selection) bool { return s.pattern != nil && s.pattern.MatchString(line) }
		require.Equal(t, want, slices.ContainsFunc(selections(), selects), line)
	}
}
