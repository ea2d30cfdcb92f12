package gates

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/assert"
)

func TestOnlyABlockOfTheShutdownClosesTheGate(t *testing.T) {
	const head = "WHO                          UID USER PID  COMM            WHAT           WHY                  MODE\n"
	for row, saw := range map[string]string{
		"nightly copy                 0   root 4242 systemd-inhibit shutdown       copying 2 disks      block":      "nightly copy (PID 4242) blocks the shutdown: copying 2 disks",
		"fwupd                        0   root 977  tmux: server    sleep:shutdown flashing             block     ": "fwupd (PID 977) blocks the shutdown: flashing",
		"Unattended Upgrades Shutdown 0   root 612  unattended-upgr shutdown       do not block         delay":      "",
		"backup                       0   root 900  backup          shutdown       working              block-weak": "",
		"player                       0   root 901  player          idle           no shutdown for now  block":      "",
	} {
		f := Facts{Node: "pve1", Own: frame.Of(map[string]frame.Answer{inhibitorsRead.Name: {Text: []byte(head + row + "\n\n1 inhibitors listed.\n")}})}
		var found string
		for _, v := range f.inhibitors() {
			found += v.Saw
		}
		assert.Equal(t, saw, found, row)
	}
}
