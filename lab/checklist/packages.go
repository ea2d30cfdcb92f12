package checklist

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/lab/machine"
)

func (r *run) packages() {
	r.p.Println("Checking for package updates..")
	var pending []string
	for _, p := range r.m.InstalledPackages() {
		if c, ok := r.m.Candidate(p.Name); ok && machine.CompareVersions(c.Version, p.Version) > 0 {
			pending = append(pending, p.Name)
		}
	}
	r.logIf(pending != nil, warn, "updates for the following packages are available:\n  %s", strings.Join(pending, ", "))
	r.logIf(pending == nil, pass, "all packages up-to-date")
	r.p.Println("\nChecking proxmox-ve package version..")
	switch {
	case !r.installed("proxmox-ve"):
		r.log(fail, "proxmox-ve package not found!")
		return
	case r.upgraded:
		r.log(pass, "already upgraded to Proxmox VE 9")
	case r.hasVersion("proxmox-ve", "8.4"):
		r.log(pass, "proxmox-ve package has version >= 8.4-0")
	default:
		r.log(fail, "proxmox-ve package is too old")
	}
	r.kernel()
}

var kernelOf8 = regexp.MustCompile(`^6\.(2|5|8|11|14)`)

func (r *run) kernel() {
	r.p.Println("\nChecking running kernel version..")
	running := r.m.Kernel()
	series := []string{"proxmox-kernel-7.0", "proxmox-kernel-6.17", "proxmox-kernel-6.14"}
	switch newest := slices.IndexFunc(series, r.installed); {
	case !r.upgraded && kernelOf8.MatchString(running):
		r.log(pass, "running kernel '%s' is considered suitable", running)
	case r.upgraded && machine.CompareVersions(running, "6.14") >= 0:
		r.log(pass, "running new kernel '%s'", running)
	case r.upgraded && newest >= 0:
		r.log(warn, "a suitable kernel (%s) is installed, but an unsuitable (%s) is booted", series[newest], running)
	default:
		r.log(warn, "unexpected running and installed kernel '%s'.", running)
	}
}

var (
	sourceLine = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^deb\s+(?:\[.*?\]\s+)?\w+://\S+\s+([^\s#]+)\s*([^\s#]*)`)
	})
	debianSuite = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^(trixie|bookworm|bullseye|buster|stretch|jessie)(-(proposed|updates|backports|debug|security))*$`)
	})
)

func (r *run) repositories() {
	var first, unusual, mixed, testSuite, testName string
	for _, file := range append([]string{"/etc/apt/sources.list"}, r.files("/etc/apt/sources.list.d", ".list")...) {
		for i, line := range strings.Split(r.read(file), "\n") {
			source := sourceLine().FindStringSubmatch(line)
			if source == nil {
				continue
			}
			if source[2] == "pvetest" || source[2] == "pve-test" {
				testSuite, testName = source[1], source[2]
			}
			const place = "\n    found suite %s at in %s:%d"
			switch suite := debianSuite().FindStringSubmatch(source[1]); {
			case suite == nil:
				unusual += fmt.Sprintf(place, source[1], file, i+1)
			case first == "":
				first, mixed = suite[1], fmt.Sprintf(place, suite[1], file, i+1)
			case suite[1] != first:
				mixed += fmt.Sprintf(place, suite[1], file, i+1)
			}
		}
	}
	r.logIf(unusual != "", notice, "found unusual suites that are neither old 'bookworm' nor new 'trixie':%s", unusual)
	switch {
	case strings.Count(mixed, "\n") > 1:
		r.log(fail, "Found mixed old and new package repository suites:%s", mixed)
	case unusual != "":
		r.log(notice, "found no suite mismatches, but found at least one strange suite")
	default:
		r.log(pass, "found no suite mismatch")
	}
	r.logIf(testName == "pvetest" && testSuite != "trixie", warn, "Found legacy spelling 'pvetest'")
	r.logIf(testName == "pvetest" && testSuite == "trixie", fail, "Found legacy spelling 'pvetest'")
	r.logIf(testName == "pve-test" && testSuite != "trixie", fail, "Found modern spelling 'pve-test' but old suite '%s'", testSuite)
}

func (r *run) microcode() {
	name := "intel-microcode"
	if strings.Contains(r.read("/proc/cpuinfo"), "AuthenticAMD") {
		name = "amd64-microcode"
	}
	if r.installed(name) {
		r.log(pass, "Found matching CPU microcode package '%s'", name)
		return
	}
	r.logIf(r.hasVersion("pve-manager", "9"), fail, "unable to determine installed %s version.", name)
	r.log(warn, "The matching CPU microcode package '%s' could not be found!\n\tapt install %[1]s", name)
}
