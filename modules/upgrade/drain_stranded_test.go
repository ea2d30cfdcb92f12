package upgrade

import (
	"fmt"
	"os/exec"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/assert"
)

func TestMaintenanceIsKeptOnlyForHealthyGuestsOnANewerMajorVersion(t *testing.T) {
	script := remoteNodeFuncs + `node=v8.3 text=$1
read_file() { echo "$text"; }
on() { printf 'pve-manager\t%s\npve-qemu-kvm\t9.2\n' "${1#v}"; }` + keepMaintenanceScript
	const requested = `"maintenance":1`
	for _, c := range []struct {
		request, service string
		wasOlder         bool
		code             int
	}{
		{requested, `"node":"v9.0","state":"started"`, true, 1},
		{requested, `"node":"v8.4","state":"started"`, true, 0},
		{requested, `"node":"v9.0","state":"error"`, true, 0},
		{requested, `"node":"v9.0","failed_nodes":["v9.0"]`, true, 0},
		{requested, `"node":"v9.0","state":"started"`, false, 1},
		{requested, `"node":"unreadable","state":"started"`, true, 1},
		{requested, `"node":"unreadable","state":"started"`, false, 0},
		{requested, `"node":"unreadable","state":"fence"`, true, 0},
		{requested, `"node":"unreadable","state":"recovery"`, true, 0},
		{requested, `"node":"v9.0","state":"stopped"`, true, 0},
		{"", `"node":"v9.0","state":"started"`, true, 0},
	} {
		status := fmt.Sprintf(`{"node_request":{"v8.3":{%s}},"service_status":{"vm:100":{%s,"maintenance_node":"v8.3"},`+
			`"vm:101":{"node":"v9.0","state":"error"}}}`, c.request, c.service)
		peer := map[bool]string{true: "9.0.3", false: "8.4.1"}[c.wasOlder]
		site := &guest.Site{Nodes: map[string]*guest.Node{"v8.3": {Manager: "8.3.0"}, "peer": {Manager: peer}}}
		drain := emptying{node: "v8.3", w: &world{Site: site}}
		shell := exec.CommandContext(t.Context(), "sh", "-c", drain.wasOlder()+script, "sh", status)
		out, _ := shell.CombinedOutput()
		assert.Equal(t, c.code, shell.ProcessState.ExitCode(), "%s: %s", status, out)
	}
}
