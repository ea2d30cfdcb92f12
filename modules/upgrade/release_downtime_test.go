package upgrade

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func TestDowntimeEndsWithTheLastStartTask(t *testing.T) {
	require.Equal(t, map[string]module.Downtime{
		"vm:100": {How: "stopped", Took: 24 * time.Second, Ago: 976 * time.Second},
		"ct:101": {How: "stopped", Took: 280 * time.Second, Ago: 720 * time.Second},
	}, parseAutostarts(`2000
vm:100 1000 UPID:pve1:0001:0002:00000100:qmstart:100:root@pam: UPID:pve1:0001:0002:00000400:qmstart:100:root@pam:
ct:101 1000 UPID:pve1:0001:0002:00000500:vzstart:101:root@pam: UPID:pve1:0001:0002:00000400:vzstart:101:root@pam:
vm:102 1000 UPID:pve1:0001:0002:00000100:qmstart:102:root@pam:
vm:103 1000
vm:104 UPID:pve1:0001:0002:00000400:qmstart:104:root@pam:
vm:105 1000 UPID:pve1:0001:0002:00001000:qmstart:105:root@pam:`))
}
