package firstnight

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"
)

// Settings are the defaults of rolling_upgrade in a new site. The zero value has no policies.
type Settings struct {
	auto bool
	// shutdowns are comment lines on the guests that would be shut down today.
	shutdowns  string
	guests     map[int]guestPolicy
	quorumLoss bool
}

type guestPolicy struct{ policy, comment string }

const usualSettings = `
# Migrate guests only when an update requires it, and migrate them back afterwards. Remove old kernels from /boot.
defaults "rolling_upgrade" {
drain = "auto"
bring_home = "moved"
remove_old_kernels = true
`

const autoSettings = `
# Each guest takes the way with the least downtime, also a guest that is created later: a VM migrates live, and a container
# restarts on another node. A guest that a device, a snapshot or a CD holds on its node is shut down until the node is back.
# So is a container whose disks take much longer to copy.
%spolicy = "auto"
containers = "auto"

# To keep a guest from stopping, give it the tag "critical" in Proxmox VE, and uncomment the next line.
# The upgrade is then refused while that guest cannot migrate live.
# tagged = { critical = "migrate" }
`

// Schedule ends a new site. The cron line is in the controller's time zone.
const Schedule = `
# For an upgrade on Sundays at 02:00, with messages to the notification targets of Proxmox VE:
#   1. Remove "# " from the start of each line of the two blocks below.
#   2. pxrun notify test
#   3. sudo pxrun schedule install

# schedule "upgrade" {
#   runbook = runbook.rolling_upgrade
#   cron    = "0 2 * * SUN"
#   window  = "4h"
# }
# notify "proxmox" { url = "proxmox://" }
`

// HCL is the block with the defaults.
func (s Settings) HCL() string {
	var b strings.Builder
	b.WriteString(usualSettings)
	if s.quorumLoss {
		b.WriteString("\n# Remove this setting when the cluster has a QDevice or a third node.\n" + quorumLoss + " = true\n")
	}
	if s.auto {
		fmt.Fprintf(&b, autoSettings, s.shutdowns)
	}
	if len(s.guests) > 0 {
		b.WriteString("\n# Without a policy of its own, each of these guests would block the upgrade.\nguests = {\n")
		for _, id := range slices.Sorted(maps.Keys(s.guests)) {
			fmt.Fprintf(&b, "# %s\n\"%d\" = %q\n", strings.Join(strings.Fields(s.guests[id].comment), " "), id, s.guests[id].policy)
		}
		b.WriteString("}\n")
	}
	return string(hclwrite.Format([]byte(b.String() + "}\n")))
}
