package apt

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// Effects is what apt says that it would do.
type Effects struct {
	Installs map[string]string // name to new version
	Upgrades map[string]string // those of them that are installed already, to their old version
	Removes  []string
}

// simulate asks apt what it would do. It takes no lock and changes nothing.
func simulate(ctx context.Context, t module.Target, host string, w work) (Effects, error) {
	c := Get(append(packages.Simulate(w.verb), w.words()...)...)
	c.Timeout = simulateLimit
	r, err := members.Try(ctx, t, host, c)
	if err != nil {
		return Effects{}, err
	}
	if err := Error(r, c); err != nil {
		if len(w.versions) > 0 && w.file == "" {
			err = fmt.Errorf("%w; list the available versions with: apt-cache madison %s", err, strings.Join(w.names, " "))
		}
		return Effects{}, err
	}
	if err := forms.AptSimulation(string(r.Stdout)); err != nil {
		return Effects{}, err
	}
	return ParseSimulation(string(r.Stdout)), checkNames(w.unknown, string(r.Stdout))
}

var takenName = lazy.Compile(`(?m)^Inst ([^ :]+)|^([^ :]+)\S* is already the newest version`)

// checkNames fails unless a simulation has taken each name for the package of that name. If there is none, apt reads
// the name as something else: "a-" removes a, "a+" installs a, "a.b" and "a+b" are regular expressions, and a virtual
// package stands for another. Real names have the same characters, so only apt can tell.
func checkNames(names []string, simulation string) error {
	taken := map[string]bool{}
	for _, m := range takenName.FindAllStringSubmatch(simulation, -1) {
		taken[m[1]+m[2]] = true
	}
	for _, name := range names {
		if !taken[name] {
			return fmt.Errorf("the package lists have no package named %q, and apt would interpret the name as a pattern, a removal "+
				"or a virtual package: specify the exact name (check: apt-get -s install %[1]s)", name)
		}
	}
	return nil
}

// ParseSimulation reads the lines "Inst pkg [old] (new origin [arch])" and "Remv pkg [version]".
func ParseSimulation(out string) Effects {
	e := Effects{Installs: map[string]string{}, Upgrades: map[string]string{}}
	for line := range strings.Lines(out) {
		f := strings.Fields(line)
		if len(f) < 2 {
			continue
		}
		switch f[0] {
		case "Inst":
			c := packages.ParseInstall(line)
			e.Installs[f[1]] = c.To // unlike c.Name, f[1] includes a foreign architecture
			if c.From != "" {
				e.Upgrades[f[1]] = c.From
			}
		case "Remv", "Purg":
			e.Removes = append(e.Removes, f[1])
		}
	}
	return e
}

// nodePackages are the packages that apt would remove, and that a node needs. An upgrade protects the same list.
func (e Effects) nodePackages() []string { return lists.Filter(e.Removes, packages.MakesNode) }

// Refuse is a refusal when apt would take the node apart, nil otherwise.
func (e Effects) Refuse(host, gate string) *module.Refusal {
	lost := e.nodePackages()
	if len(lost) == 0 {
		return nil
	}
	return &module.Refusal{
		Host: host, Gate: gate, Saw: "apt would remove " + strings.Join(lost, ", "), Want: "no Proxmox VE package removed",
		Look: "apt-get -s -o Debug::NoLocking=1 install … and the enabled repositories",
		Fix:  "remove the package that causes this from the task. To take a node out of the cluster, use the runbook retire_node",
	}
}

// clusterPackages restart what a node's membership hangs on when they are upgraded.
var clusterPackages = []string{"corosync", "pve-cluster", "pve-ha-manager", "libknet1", "libknet1t64", "libc6", "systemd", "pve-manager"}

// checkIdle succeeds if no program and no unit of some packages runs.
const checkIdle = `set -ef
files=$(dpkg-query -L "$@")
names=$(echo "$files" | sed -nE 's/@\./@*./; s,.*/(s?bin|systemd/system|init\.d)/([^/]+)$,\2,p')
! pidof $names && ! systemctl is-active $names`

// readRisk finds out what the change may cost. A removal interrupts only what runs.
func (e Effects) readRisk(ctx context.Context, t module.Target, host string) module.Risk {
	idle := transport.Command{Argv: append([]string{"sh", "-c", checkIdle, "sh"}, e.Removes...), Timeout: simulateLimit}
	if len(e.nodePackages()) > 0 || (len(e.Removes) > 0 && members.Do(ctx, t, host, idle) != nil) {
		return module.RiskDisruptive
	}
	for name := range e.Upgrades {
		if slices.Contains(clusterPackages, name) {
			return module.RiskDisruptive
		}
	}
	return module.RiskNone
}

// Shown adds to the packages that were asked for those that come and go with them.
func (e Effects) Shown(wanted map[string]any) map[string]any {
	m := map[string]any{}
	for name, version := range wanted {
		m[name] = version
		if v := e.Installs[name]; v != "" {
			m[name] = v
		}
	}
	var also []string
	for name := range e.Installs {
		if _, asked := wanted[name]; !asked {
			also = append(also, name)
		}
	}
	var gone []string
	for _, name := range e.Removes {
		if _, asked := wanted[name]; !asked {
			gone = append(gone, name)
		}
	}
	for key, names := range map[string][]string{"also installed": also, "also removed": gone} {
		if len(names) > 0 {
			slices.Sort(names)
			m[key] = strings.Join(names, ", ")
		}
	}
	return m
}
