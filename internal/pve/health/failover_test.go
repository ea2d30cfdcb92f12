package health_test

import (
	"maps"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/stretchr/testify/require"
)

func TestUpkeepNamesHAThatCannotWork(t *testing.T) {
	const guest = "pve1/qemu-server/100.conf:"
	slow := strings.Replace(answers("pve1")["conf"], "totem {", "totem {\n token: 30000", 1)
	for want, given := range map[string]map[string]string{
		"^$":                         {"h_locks": guest + "usb0: spice\n"},
		"vm:100.*storage local":      {"h_locks": guest + "scsi0: local:100/vm-100-disk-0.raw\n"},
		"restricts its guests":       {"ha_rules": "node-affinity: a\n\tnodes pve1\n\tresources vm:100\n\tstrict 1\n"},
		"HA ignores rule a":          {"ha_rules": "resource-affinity: a\n\taffinity negative\n\tresources vm:100,vm:101,vm:102\n"},
		"consensus.* 66 s":           {"conf": slow, "localconf": slow},
		"cannot read":                {"replication": "rc1|Input/output error"},
		"guest 100.*/pve/nodes/old,": {"guests": `{"version":1,"ids":{"100":{"node":"old","type":"qemu","version":1}}}`},
	} {
		saw := ""
		for _, f := range readMaintenanceOf(t, given, nil).Findings {
			if f.Check == health.CheckFailover || f.Check == "guests" {
				saw += f.Saw
			}
		}
		require.Regexp(t, want, saw)
		before := judge(t, func(_, _ map[string]string) {})
		after := judge(t, func(pve1, _ map[string]string) { maps.Copy(pve1, given) })
		require.Equal(t, before.Findings, after.Findings, "no gate sees it")
	}
}
