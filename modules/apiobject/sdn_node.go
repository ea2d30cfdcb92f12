package apiobject

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/tasklog"
	"github.com/sourcegraph/conc/iter"
)

const sdnSetupScript = `installed() { [ "$(dpkg-query -W -f '${db:Status-Status}' "$1" 2>/dev/null)" = installed ]; }
if [ -e /etc/network/interfaces.new ]; then echo staged; fi
if [ ! -e /etc/network/interfaces.d/sdn ]; then echo unconfigured; fi
if grep -qsE '^[[:space:]]*source' /etc/network/interfaces; then echo includes; fi
if [ -e /usr/sbin/dnsmasq ] && [ -e /lib/systemd/system/dnsmasq.service ] || installed dnsmasq; then echo dnsmasq; fi
if [ -d /etc/frr ] || installed frr-pythontools; then echo frr; fi`

// lastReloadScript prints "UPID END STATUS" of the last finished network reload, and then its log.
const lastReloadScript = tasklog.LastFunc + "last_task srvreload networking 500"

var (
	errUnconfigured = errors.New("SDN has never been applied")
	errReload       = errors.New("the last network reload failed")
	// toleratedError matches the errors after which Proxmox VE still ends a reload as OK.
	toleratedError = lazy.Compile(`(?m)^(?:restarting frr failed|Could not (?:configure|run after_)|zone \S+ : vnet \S+ :).*`)
)

// sdnNode is what a node knows about its part of SDN.
type sdnNode struct {
	name  string
	links []string
	// staged says that /etc/network/interfaces.new exists; includes, that /etc/network/interfaces reads other files.
	staged, includes bool
	dnsmasq, frr     bool
	// unconfigured says that no apply has reached the node.
	unconfigured bool
	// reload is the ID of the last finished network reload; "" if there is none. status and log are that task's.
	reload, status, log string
}

func readSDNNodes(ctx context.Context, t module.Target, nodes []string) ([]sdnNode, error) {
	read := func(node *string) (sdnNode, error) { return readSDNNode(ctx, t, *node) }
	return iter.Mapper[string, sdnNode]{MaxGoroutines: 64}.MapErr(nodes, read)
}

func readSDNNode(ctx context.Context, t module.Target, node string) (sdnNode, error) {
	n := sdnNode{name: node}
	conn, err := t.Conn(ctx, node)
	if err != nil {
		return n, err
	}
	answers, err := frame.Ask(ctx, conn, frame.Command(time.Minute,
		frame.Read{Name: "sdn_links", Seconds: 15, Command: "ls /sys/class/net"},
		frame.Read{Name: "sdn_setup", Seconds: 15, Command: "sh -c " + shellescape.Quote(sdnSetupScript)},
		frame.Read{Name: "sdn_reload", Seconds: 15, Command: "sh -c " + shellescape.Quote(lastReloadScript)},
	))
	if err != nil {
		return n, fmt.Errorf("cannot read the SDN state of %s: %w", node, err)
	}
	if why := answers.Missing("sdn_links", "sdn_setup", "sdn_reload"); why != "" {
		return n, fmt.Errorf("cannot read the SDN state of %s: %s", node, why)
	}
	n.links = strings.Fields(string(answers.Text("sdn_links")))
	setup := strings.Fields(string(answers.Text("sdn_setup")))
	n.staged = slices.Contains(setup, "staged")
	n.includes = slices.Contains(setup, "includes")
	n.dnsmasq = slices.Contains(setup, "dnsmasq")
	n.unconfigured = slices.Contains(setup, "unconfigured")
	n.frr = slices.Contains(setup, "frr")
	if task, log := tasklog.ParseLast(string(answers.Text("sdn_reload"))); task.Ended() {
		n.reload, n.status, n.log = task.UPID, task.Result, log
	}
	return n, nil
}

// failedReload returns an errReload if the last reload did not put all of the configuration into effect.
func (n sdnNode) failedReload(conf sdnConfig) error {
	why := toleratedError.FindString(n.log)
	switch {
	case n.status != "OK" && !strings.HasPrefix(n.status, "WARNINGS"):
		why = n.status
	case n.frr && conf.routesOn(n.name) && strings.Contains(n.log, "frr is not installed"):
		why = "FRR was not installed yet"
	}
	if why == "" {
		return nil
	}
	return fmt.Errorf("%w on %s: %s (check: pvenode task log %s)", errReload, n.name, why, shellescape.Quote(n.reload))
}

func (n sdnNode) missingBridge(conf sdnConfig) error {
	for _, vnet := range conf.vnetsOn(n.name) {
		if !slices.Contains(n.links, vnet) {
			return fmt.Errorf("%s has no bridge for VNet %s (check: ifquery -c %[2]s; fix: ifreload -a)", n.name, vnet)
		}
	}
	return nil
}
