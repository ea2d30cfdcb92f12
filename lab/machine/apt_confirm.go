package machine

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/internal/tty"
)

// setting takes one of apt's options, of -o or of a configuration file.
func (a *apt) setting(key, value string) {
	on := slices.Contains([]string{"1", "true", "yes", "on", "with", "enable"}, strings.ToLower(value))
	switch strings.ToLower(key) {
	case "dpkg::lock::timeout":
		a.lockWait, _ = duration(value)
		if value == "-1" {
			a.lockWait = 1 << 62
		}
	case "apt::get::always-include-phased-updates":
		a.takesPhased = on
	case "debug::nolocking":
		a.noLock = on
	case "apt::get::assume-yes":
		a.yes = on
	case "dpkg::options::":
		a.dpkg = append(a.dpkg, value)
	case "apt::update::error-mode":
		a.strict = value == "any"
	case "apt::get::list-cleanup":
		a.keepLists = !on
	default:
		a.dirs[strings.ToLower(key)] = value
	}
}

// options reads the configuration file, and then the values of -o.
func (a *apt) options(list []string) {
	a.dirs = aptDirs{}
	a.configure()
	for _, o := range list {
		key, value, _ := strings.Cut(o, "=")
		a.setting(key, value)
	}
}

// configure reads the file that APT_CONFIG names: `Key "value";` one after the other.
func (a *apt) configure() {
	name := a.p.Env["APT_CONFIG"]
	if name == "" {
		return
	}
	text, err := a.p.view.ReadFile(name)
	if err != nil {
		return
	}
	for entry := range strings.SplitSeq(string(text), ";") {
		key, value, _ := strings.Cut(strings.TrimSpace(entry), " ")
		a.setting(key, strings.Trim(strings.TrimSpace(value), `"`))
	}
}

// confirmed asks before a change, unless it was told not to: to install exactly what was named needs no question.
func (a *apt) confirmed(c *change, verb string) bool {
	named := 0
	for _, x := range c.install {
		if slices.Contains(c.manual, x.to.Name) {
			named++
		}
	}
	if a.yes || verb == "install" && len(c.remove) == 0 && named == len(c.install) {
		return true
	}
	a.p.Printf("Do you want to continue? [Y/n] ")
	answer, err := tty.ReadLine(a.p.Stdin)
	if answer == "" && err == nil || strings.HasPrefix(strings.ToLower(answer), "y") {
		return true
	}
	a.p.Println("Abort.")
	return false
}

func (x pkgChange) goesBack() bool {
	return x.upgrade && CompareVersions(x.to.Version, x.from.Version) < 0
}

// unattended is why -y alone does not permit a change, not even in a simulation; "" if it does.
func (a *apt) unattended(c *change) string {
	s := &a.p.Machine.packages
	s.mu.Lock()
	defer s.mu.Unlock()
	changesHeld := slices.ContainsFunc(c.install, func(x pkgChange) bool { return s.held[x.to.Name] }) ||
		slices.ContainsFunc(c.remove, func(p Package) bool { return s.held[p.Name] })
	switch {
	case !a.yes:
	case !a.mayGoBack && slices.ContainsFunc(c.install, pkgChange.goesBack):
		return "Packages were downgraded and -y was used without --allow-downgrades."
	case !a.mayUnhold && changesHeld:
		return "Held packages were changed and -y was used without --allow-change-held-packages."
	}
	return ""
}
