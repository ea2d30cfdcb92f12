package patch

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
)

// Restarts says which installed updates are not yet in effect.
type Restarts struct {
	// NeedsReboot follows the distribution's flag, or a newer kernel outside a container. RebootCause is a clause that says which.
	NeedsReboot bool
	RebootCause string
	// RebootUnknown says that dnf could not tell whether it needs a reboot, as without its plugin needs-restarting.
	RebootUnknown bool
	// Outdated are the services, or else the programs, whose processes map a replaced file.
	Outdated []string
	// OutdatedUnknown says that some processes could not be read, so that Outdated may be incomplete.
	OutdatedUnknown bool
}

func (a answer) restarts() (r Restarts) {
	dnfSays := a.sections["needs-restarting"]
	if kernel := a.newKernel(); kernel != "" {
		r.RebootCause = "the kernel " + kernel + " is not yet running"
	} else if a.has("reboot-flag") || strings.Contains(dnfSays, "Reboot is required") {
		names := lists.SortedSet(strings.Fields(a.sections["reboot-flag"]))
		r.RebootCause = "a reboot is requested by " + cmp.Or(humanize.Few(names, 3), "an update")
	}
	r.NeedsReboot = r.RebootCause != ""
	r.RebootUnknown = !r.NeedsReboot && a.has("needs-restarting") && !a.succeeded("needs-restarting")
	r.Outdated, r.OutdatedUnknown = a.outdated()
	return r
}

// newKernel names a kernel that was installed since the boot, and is not older than the running one. Debian and Alpine also replace
// a kernel under its old name. A newer kernel from before the boot does not count: the boot loader has passed it over.
func (a answer) newKernel() (newest string) {
	facts := config.ParsePairs(a.sections["kernel"], "=")
	first, _, _ := strings.Cut(facts["uptime"], " ")
	uptime, err := strconv.ParseFloat(first, 64)
	if err != nil {
		return ""
	}
	const rounding = 2 * time.Second
	now := seconds(facts["now"])
	booted := now.Add(rounding - time.Duration(uptime*float64(time.Second)))
	for line := range strings.Lines(a.sections["kernel-files"]) {
		changed, name, _ := strings.Cut(strings.TrimSpace(line), " /boot/vmlinuz-")
		switch {
		case name == "" || !seconds(changed).After(booted):
		case seconds(changed).After(now.Add(time.Hour)): // The clock was wrong, and no reboot would end this.
		case facts["pin"] != "" && name != facts["pin"]:
		case name[0] < '0' || name[0] > '9': // Alpine names only the flavour.
			if strings.HasSuffix(facts["running"], "-"+name) {
				newest = name
			}
		case pve.CompareKernels(name, cmp.Or(newest, facts["running"])) >= 0:
			newest = name
		}
	}
	return newest
}

// outdated reads the lines of grep. A process that has ended meanwhile is no error.
func (a answer) outdated() (names []string, unknown bool) {
	for line := range strings.Lines(a.sections["maps"]) {
		isError := strings.TrimSpace(line) != "" && !strings.HasPrefix(line, "/proc/")
		unknown = unknown || isError && (strings.Contains(line, "*") || !containsAny(line, "No such file", "No such process"))
	}
	programs, services, ignored := map[string]string{}, map[string]string{}, map[string]bool{}
	for file := range strings.FieldsSeq(a.sections["own-processes"]) {
		ignored[path.Dir(file)] = true
	}
	ownSession := strings.Fields(a.sections["own-session"])
	for line := range strings.Lines(a.sections["processes"]) {
		file, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		process := path.Dir(file)
		if path.Base(file) == "comm" {
			programs[process] = value
			continue
		}
		// The machine's packages are not those of the containers in it.
		ignored[process] = ignored[process] || slices.Contains(ownSession, value) || containsAny(value, "/docker-", "/docker/", "/libpod-", "/kubepods", "/lxc/", "/lxc.payload")
		for part := range strings.SplitSeq(value, "/") {
			if name, isService := strings.CutSuffix(part, ".service"); isService {
				services[process] = name
				break
			}
		}
	}
	for process, program := range programs {
		if name := cmp.Or(services[process], program); !ignored[process] && name != ownUnit {
			names = append(names, name)
		}
	}
	return lists.SortedSet(names), unknown
}
