package report

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/stretchr/testify/require"
)

func TestNoWidthBreaksACommand(t *testing.T) {
	commands := []string{
		"pxrun apply rollback --lab",
		"pxrun lab up --formed --speed 100",
		"pxrun plan . --var a=... -i '/home/ann'\"'\"'s site'",
		"pxrun exec all -- uptime",
		"echo '10.77.0.1 ssh-ed25519 AAAAC3NzaC1lZDI1NTE5' >> /home/ann/.ssh/known_hosts",
		"ssh-keygen -f '/home/a, b/known_hosts' -R '[pve1]:2222'",
		"qm set 210 --ide2 none,media=cdrom",
		"ha-manager crm-command node-maintenance disable pve2",
		"systemctl stop pve-cluster corosync; pmxcfs -l",
		`--arg guests='{ "207" = "shutdown", "208" = "leave" }'`,
		`--arg 'hold=["a", "b"]'`,
		"cd ../node && pxrun init",
		`pvesh set /nodes/pve1/config --description "Rack 1. Top"`,
	}
	sentences := []string{"the node's state is not known: %s", "to see why, run %s, and then try again", "see `%s` first", "it fails (check: %s)"}
	for _, command := range commands {
		for _, sentence := range sentences {
			text := fmt.Sprintf(sentence, command)
			for width := 1; width <= 140; width++ {
				l := Look{Width: width}
				finding := strings.Join(l.findings([]pve.Finding{{Saw: text, Look: text, Remedy: text, Consequences: []string{text}}}), "\n")
				require.Equal(t, 4, strings.Count(finding, command), "%d columns:\n%s", width, finding)
				for _, shown := range []string{l.Fold(text), l.Hang(text), l.Reflow(text), l.Warning(text), l.block("pve1", text)} {
					require.Contains(t, shown, command, "%d columns", width)
				}
			}
		}
	}
}

func TestTheTextAroundACommandIsStillWrapped(t *testing.T) {
	require.Equal(t, []string{"pxrun stops", "here. Run", "qm start 100,", "and then try", "it again"},
		wrap("pxrun stops here. Run qm start 100, and then try it again", 13))
	require.Equal(t, []string{"the node's", "disks and the", "guests' data"}, wrap("the node's disks and the guests' data", 13))
}
