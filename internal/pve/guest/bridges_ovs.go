package guest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/forms"
)

// ovsPort is an interface of an Open vSwitch bridge.
type ovsPort struct {
	name string
	// kind is "internal" for an interface of the node itself, and "patch" for a link to the interface peer.
	kind, peer string
	// broken says that the interface is only configured, for example because its device is missing.
	broken bool
}

// isUplink takes the interfaces of the bridges that are known to lead off the node.
func (p ovsPort) isUplink(connected map[string]bool) bool {
	switch {
	case p.broken, p.kind == "internal":
		return false
	case p.kind == "patch":
		return connected[p.peer]
	}
	return !localPort.MatchString(p.name)
}

var patchPeer = lazy.Compile(`[{ ]peer="?([^",}]+)`)

// parseOVSBridges reads the output of ovs-vsctl show (utilities/ovs-vsctl.c, cmd_show_tables).
func parseOVSBridges(text string) map[string][]ovsPort {
	bridges := map[string][]ovsPort{}
	var bridge string
	port := &ovsPort{}
	fields([]byte(text), " ", func(key, value string) {
		value = strings.Trim(value, `"`)
		switch key {
		case "Bridge":
			bridge = value
		case "Interface":
			bridges[bridge] = append(bridges[bridge], ovsPort{name: value})
			port = &bridges[bridge][len(bridges[bridge])-1]
		case "type:":
			port.kind = value
		case "error:":
			port.broken = true
		case "options:":
			if m := patchPeer.FindStringSubmatch(value); m != nil {
				port.peer = m[1]
			}
		}
	})
	delete(bridges, "")
	return bridges
}

// withoutConnected deletes the bridges that have an uplink, directly or through patch ports.
func withoutConnected(bridges map[string][]ovsPort) map[string][]ovsPort {
	connected := map[string]bool{}
	for range len(bridges) { // each pass follows at least one more patch port
		for bridge, ports := range bridges {
			if !slices.ContainsFunc(ports, func(p ovsPort) bool { return p.isUplink(connected) }) {
				continue
			}
			for _, port := range ports {
				connected[port.name] = true
			}
			delete(bridges, bridge)
		}
	}
	return bridges
}

// ovsFailure describes a node on which ovs-vsctl has listed no bridge.
type ovsFailure struct {
	// line starts the output of ovs-vsctl. It is empty if nothing has failed.
	line string
	// linux are the words of the listing of Linux bridges, which remain known.
	linux []string
}

func parseOVSFailure(listing string) ovsFailure {
	linux, ovs, _ := strings.Cut(strings.TrimSpace(listing), "\n")
	if ovs == "" || len(parseOVSBridges(ovs)) > 0 {
		return ovsFailure{}
	}
	line, _, _ := strings.Cut(strings.TrimSpace(ovs), "\n")
	return ovsFailure{line: line, linux: strings.Fields(linux)}
}

// whyUnlisted says why the ports of a bridge are unknown; "" if they are known.
func (n *Node) whyUnlisted(bridge string) string {
	if n.ovs.line == "" || slices.Contains(n.ovs.linux, bridge+"/bridge") {
		return ""
	}
	return fmt.Sprintf("cannot determine whether the bridge %s has an uplink on %s: ovs-vsctl printed %q", bridge, n.Name, n.ovs.line)
}

// AcceptUnread lets the bridges of Open vSwitch count as connected, if the policy accepts the unread output of ovs-vsctl.
func (n *Node) AcceptUnread(policy checks.Policy) {
	accepted := func(u forms.Unread) bool { return u.Read == "bridges" && policy.Allows(u.Problem(n.Name)) }
	if slices.ContainsFunc(n.NotUnderstood, accepted) {
		n.NotUnderstood = slices.DeleteFunc(slices.Clone(n.NotUnderstood), accepted)
		n.ovs = ovsFailure{}
	}
}
