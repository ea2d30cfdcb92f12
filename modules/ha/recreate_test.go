package ha

import (
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/canned"
)

func TestARuleThatIsCreatedAgainStaysRestricted(t *testing.T) {
	const left = `name = "left"; nodes = { pve1 = 0 }; resources = ["vm:100"]`
	const right = `name = "right"; nodes = { pve1 = 0 }; resources = ["vm:101"]`
	canned.Table{
		"its last guest has left": {
			Given: canned.Earlier(haGroup(), left), Plans: "create HA rule right.*strict:true", Warns: "set restricted = true",
		},
	}.Run(t, haGroup(), right, canned.Guest(100, "pve1"), canned.Guest(101, "pve1"), canned.Declared(haGroup(), "right", right),
		canned.Says("read what is in progress", ""),
		canned.Read("ha_resources", "vm: 100\n\tstate stopped\n\nvm: 101\n\tstate stopped\n"),
		canned.Read("ha_rules", "node-affinity: right\n\tresources vm:100\n\tnodes pve1\n\tstrict 1\n"))
}
