package machine

import (
	"maps"
	"slices"
	"strings"
)

// planUpgrade takes every candidate whose dependencies can be had, unless that would remove a package on hold.
func (a *apt) planUpgrade(c *change, full bool) int {
	a.say("Calculating upgrade...")
	m := a.p.Machine
	m.packages.mu.Lock()
	held := maps.Clone(m.packages.held)
	m.packages.mu.Unlock()
	status, _ := m.FS.ReadFile(a.dirs["dir::state::status"]) // of another status file, the lab reads only the holds
	for stanza := range strings.SplitSeq(string(status), "\n\n") {
		if f := stanzaFields(stanza); slices.Contains(f["status"], "hold") {
			held[strings.Join(f["package"], "")] = true
		}
	}
	if a.ignoresHolds {
		clear(held)
	}
	frozen, phased := maps.Clone(held), m.AptFaults().Phased
	for {
		*c = change{repair: c.repair}
		for _, name := range a.have.names() {
			target, ok := a.index.candidate(name)
			if !ok || target.Version == a.have[name].Version {
				continue
			}
			if slices.Contains(phased, name) && !a.takesPhased {
				c.phased = append(c.phased, name)
			} else if !a.installable(target, frozen, full || a.withNew, map[string]bool{}) {
				c.kept = append(c.kept, name)
			} else if code := a.add(c, target); code != 0 {
				return code
			}
		}
		count := len(frozen)
		causes := a.have.resolve(c)
		for name, cause := range causes {
			if held[name] || !full {
				frozen[cause] = true
			}
		}
		if len(frozen) == count {
			c.kept = slices.DeleteFunc(c.kept, func(name string) bool { return causes[name] != "" })
			return 0
		}
	}
}

// installable reports whether a version and all that it needs can be had without changing a frozen package.
func (a *apt) installable(p Package, frozen map[string]bool, mayAdd bool, seen map[string]bool) bool {
	if _, installed := a.have[p.Name]; frozen[p.Name] || !installed && !mayAdd {
		return false
	}
	seen[p.Name] = true
	for _, d := range p.Depends {
		if a.have.provider(d) != "" {
			continue
		}
		dep, _ := a.index.candidate(relationName(d))
		if !dep.is(d) || !seen[dep.Name] && !a.installable(dep, frozen, mayAdd, seen) {
			return false
		}
	}
	return true
}

func (a *apt) planAutoremove(c *change) int {
	for _, name := range a.have.unneeded() {
		c.remove = append(c.remove, a.have[name])
	}
	return 0
}

// checkDependencies fails if a run that was cut off while it unpacked has left dependencies unmet, unless -f is given.
func (a *apt) checkDependencies(c *change) int {
	if !a.p.Machine.packages.torn.Load() {
		return 0
	}
	lines := ""
	for _, name := range a.have.names() {
		for _, d := range a.have.unmet(name) {
			lines += " " + name + " : Depends: " + d + " but it is not installed\n"
		}
	}
	switch {
	case lines == "":
		return 0
	case a.fix:
		a.say("Correcting dependencies... Done")
		c.repair = true
		return 0
	}
	a.p.Printf("You might want to run 'apt --fix-broken install' to correct these.\nThe following packages have unmet dependencies:\n%s", lines)
	return a.fail("Unmet dependencies. Try 'apt --fix-broken install' with no packages (or specify a solution).")
}

// upgradeBroken adds the newer versions of the packages that a change would leave with unmet dependencies.
func (a *apt) upgradeBroken(c *change) int {
	for count := -1; count != len(c.install); {
		count = len(c.install)
		next := a.have.after(c)
		for _, name := range next.names() {
			broken := slices.ContainsFunc(next.unmet(name), func(d string) bool { return c.repair || a.have.provider(d) != "" })
			if !broken && a.p.Machine.unreadyState(name) != halfInstalled {
				continue
			}
			if target, ok := a.index.candidate(name); ok && a.installable(target, nil, true, map[string]bool{}) {
				if code := a.add(c, target); code != 0 {
					return code
				}
			}
		}
	}
	return 0
}
