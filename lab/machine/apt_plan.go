package machine

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

func (a *apt) planInstall(c *change, names []string) int {
	p := a.p
	if code := a.addArchives(names); code != 0 {
		return code
	}
	for _, word := range names {
		name, version, pinned := strings.Cut(word, "=")
		name, _, _ = strings.Cut(name, ":")
		if pinned { // it becomes the candidate, also for what depends on it
			a.index.pins = slices.Insert(a.index.pins, 0, pin{[]string{name}, "version", version, math.MaxInt16})
		}
		c.manual = append(c.manual, name)
	}
	for _, word := range names {
		if strings.HasSuffix(word, "-") && len(word) > 1 {
			if pkg, ok := p.Machine.Installed(withoutArch(strings.TrimSuffix(word, "-"))); ok {
				c.remove = append(c.remove, pkg)
				continue
			}
		}
		name, version, pinned := strings.Cut(word, "=")
		name, _, _ = strings.Cut(name, ":")
		target, ok := a.offered(name, version)
		have, installed := p.Machine.Installed(name)
		switch {
		case !ok && pinned && have.Version != version:
			return a.fail(fmt.Sprintf("Version '%s' for '%s' was not found", version, name))
		case !ok && !installed && len(a.index.versions[name]) > 0:
			return a.fail(fmt.Sprintf("Package '%s' has no installation candidate", name))
		case !ok && !installed:
			return a.fail("Unable to locate package " + name)
		case installed && a.reinstall && (!ok || have.Version == target.Version):
			target = have
			target.from = source{"http://deb.debian.org/debian", p.Machine.Debian(), "main"}
		case installed && (!ok || have.Version == target.Version):
			p.Printf("%s is already the newest version (%s).\n", name, have.Version)
			continue
		case a.upgrade && !installed:
			p.Printf("Skipping %s, it is not installed and only upgrades are requested.\n", name)
			continue
		}
		if code := a.add(c, target); code != 0 {
			return code
		}
	}
	code := a.upgradeBroken(c)
	a.have.resolve(c)
	return code
}

func (a *apt) offered(name, version string) (Package, bool) {
	if version == "" {
		return a.index.candidate(name)
	}
	for _, p := range a.index.versions[name] {
		if p.Version == version {
			return p, true
		}
	}
	return Package{}, false
}

// add puts a package and what it needs into the plan.
func (a *apt) add(c *change, target Package) int {
	if slices.ContainsFunc(c.install, func(x pkgChange) bool { return x.to.Name == target.Name }) {
		return 0
	}
	have, installed := a.p.Machine.Installed(target.Name)
	for _, need := range target.Depends {
		name := relationName(need)
		if a.have.provider(need) != "" || name == target.Name {
			continue
		}
		dep, ok := a.index.candidate(name)
		if !ok || !dep.is(need) {
			fmt.Fprintf(a.p.Stdout, "Some packages could not be installed. This may mean that you have\nrequested an impossible situation or if you are using the unstable\ndistribution that some required packages have not yet been created\nor been moved out of Incoming.\nThe following information may help to resolve the situation:\n\nThe following packages have unmet dependencies:\n %s : Depends: %s but it is not installable\n", target.Name, name)
			return a.fail("Unable to correct problems, you have held broken packages.")
		}
		c.install = append(c.install, pkgChange{to: Package{Name: target.Name + " "}}) // guards against loops
		code := a.add(c, dep)
		c.install = slices.DeleteFunc(c.install, func(x pkgChange) bool { return x.to.Name == target.Name+" " })
		if code != 0 {
			return code
		}
	}
	target.Auto = !slices.Contains(c.manual, target.Name)
	c.install = append(c.install, pkgChange{to: target, from: have, upgrade: installed})
	return 0
}

func (a *apt) planRemove(c *change, names []string) int {
	m := a.p.Machine
	for _, name := range names {
		pkg, ok := m.Installed(name)
		left, residual := m.residual(name)
		if !ok && residual && a.purge {
			pkg, ok = left, true
		}
		if !ok {
			if _, offered := a.index.candidate(name); !offered && !residual {
				return a.fail("Unable to locate package " + name)
			}
			a.p.Printf("Package '%s' is not installed, so not removed\n", name)
			continue
		}
		c.remove = append(c.remove, pkg)
	}
	a.have.resolve(c)
	if at := slices.IndexFunc(c.remove, func(p Package) bool { return p.Essential }); at >= 0 && !a.simulate {
		a.p.Printf("WARNING: The following essential packages will be removed.\nThis should NOT be done unless you know exactly what you are doing!\n  %s\n", c.remove[at].Name)
		return a.fail("Essential packages were removed and -y was used without --allow-remove-essential.")
	}
	return 0
}

// residual is a package that is removed, but not purged.
func (m *Machine) residual(name string) (Package, bool) {
	m.packages.mu.Lock()
	defer m.packages.mu.Unlock()
	p, ok := m.packages.residual[name]
	return p, ok
}
