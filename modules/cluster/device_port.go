package cluster

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

const sshPort = 22

// checkPort judges a failed login from a node to the arbiter. Missing keys are added later; a connection that cannot be made
// stops the plan before packages are installed. pvecm qdevice setup has no option for the port (pve-cluster 8.1.3 and 9.1.6,
// CLI/pvecm.pm), so only root's ssh configuration on the node can name another.
func (v *deviceView) checkPort(t module.Target, node, stderr string) {
	host, _ := t.Site().Host(v.arbiter.Host)
	port := host.SSH.Port
	if (port == 0 || port == sshPort) && len(v.arbiter.Ports) > 0 && !slices.Contains(v.arbiter.Ports, sshPort) {
		port = v.arbiter.Ports[0]
	}
	otherPort := port != 0 && port != sshPort
	fix := "allow SSH from " + node + " to the QDevice host, or set the argument \"address\" in the task"
	if otherPort {
		fix = fmt.Sprintf(`pvecm uses port 22 unless /root/.ssh/config on %s has the lines "Host %s" and "Port %d"`, node, v.address, port)
	}
	_, failure, unreachable := strings.Cut(stderr, "ssh: connect to ")
	failure, _, _ = strings.Cut(failure, "\n")
	saw := node + " cannot connect to " + strings.TrimSpace(failure)
	switch {
	case unreachable && mayFixNetwork(forecast.Of(t).On(node, host.Name)):
		v.warnings = append(v.warnings, saw+"; this task is refused unless an earlier task fixes the problem: "+fix)
	case unreachable:
		v.refuse(node, "set up the QDevice", saw, "root's SSH login from the node to the QDevice host", "ssh root@"+v.address+" true", fix)
	case otherPort:
		v.warnings = append(v.warnings, fmt.Sprintf("%s uses SSH port %d; %s", host.Name, port, fix))
	}
}
