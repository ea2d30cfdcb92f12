package patch

import (
	_ "embed"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/aptget"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

//go:embed apt.sh
var aptScript string

// aptInstalled reads lines such as "libc6 amd64 2.41-12 install ok installed".
func aptInstalled(text string) (all []entry) {
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) != 6 || f[5] == "config-files" || f[5] == "not-installed" {
			continue
		}
		e := entry{name: f[0], arch: f[1], version: f[2], isHeld: f[3] == "hold"}
		if f[5] != "installed" {
			e.unfinished = f[5]
		}
		all = append(all, e)
	}
	return all
}

func aptPending(a answer, installed []entry) (p Pending, _ *Obstacle) {
	plan, failure := aptSimulation(a, "plan")
	for _, c := range plan.Installs {
		p.Updates = append(p.Updates, Package{Name: c.Name, From: c.From, To: c.To, Security: isSecurity(c.Origin)})
	}
	if failure != nil || !a.has("plan-all") {
		return p, failure
	}
	all, failure := aptSimulation(a, "plan-all")
	if failure != nil {
		return p, failure
	}
	unheld, failure := aptSimulation(a, "plan-unheld")
	upgradable := aptUpgradable(a.sections["upgradable"])
	hasHolds := slices.ContainsFunc(installed, func(e entry) bool { return e.isHeld })
	for _, qualified := range plan.KeptBack {
		name, _, _ := strings.Cut(qualified, ":")
		update := upgradable[name]
		update.Name = name
		switch {
		case slices.ContainsFunc(installed, func(e entry) bool { return e.name == name && e.isHeld }):
			p.Held = append(p.Held, update)
		case slices.Contains(all.KeptBack, qualified):
			p.KeptBack = append(p.KeptBack, update)
		case slices.Contains(unheld.KeptBack, qualified):
			p.Phased = append(p.Phased, update)
		case hasHolds:
			p.Held = append(p.Held, update)
		default: // Only the older solver finds a way.
			p.KeptBack = append(p.KeptBack, update)
		}
	}
	return p, failure
}

func aptSimulation(a answer, section string) (packages.Simulation, *Obstacle) {
	if !a.succeeded(section) {
		return packages.Simulation{}, a.obstacle(section, Unresolved)
	}
	s, err := packages.ParseSimulation(a.sections[section])
	if err != nil {
		return packages.Simulation{}, &Obstacle{Unresolved, obstacleTitles[Unresolved] + ": " + err.Error()}
	}
	return s, nil
}

// aptUpgradable reads lines such as "sudo/stable-security 1.9-2 amd64 [upgradable from: 1.9-1]".
func aptUpgradable(text string) map[string]Package {
	all := map[string]Package{}
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); len(f) == 6 && f[3] == "[upgradable" {
			name, suites, _ := strings.Cut(f[0], "/")
			all[name] = Package{From: strings.TrimSuffix(f[5], "]"), To: f[1], Security: isSecurity(suites)}
		}
	}
	return all
}

func isSecurity(origin string) bool { return strings.Contains(strings.ToLower(origin), "-security") }

func aptComplaints(text string) string {
	said := aptget.Complaints(text)
	if said == "" {
		return ""
	}
	return said + aptget.Failures(text)
}
