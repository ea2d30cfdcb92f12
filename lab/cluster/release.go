package cluster

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/releases"
)

// Release is a version of Proxmox VE with what belongs to it.
type Release struct {
	Version          string // of pve-manager: "9.1.4"
	Codename, Debian string
	Kernel           string
	// Hash is the short commit in pveversion's output.
	Hash     string
	Packages []Package
}

// Package is an installed Debian package.
type Package struct{ Name, Version string }

// Major is the first number of the version.
func (r Release) Major() int {
	n, _ := strconv.Atoi(strings.SplitN(r.Version, ".", 2)[0])
	return n
}

// ReleaseOf makes the Release of a pve-manager version, or of a minor release such as "9.2". Versions of 8 and 9 are known.
func ReleaseOf(version string) (Release, error) {
	version = cmp.Or(releases.PVEOf(version).Minors[version], version)
	r := Release{Version: version}
	parts := strings.Split(version, ".")
	if len(parts) != 3 {
		return r, fmt.Errorf("PVE version %q is not like 9.1.4", version)
	}
	for _, p := range parts {
		if _, err := strconv.Atoi(p); err != nil {
			return r, fmt.Errorf("PVE version %q is not like 9.1.4", version)
		}
	}
	minor := parts[0] + "." + parts[1] + ".0"
	known := releases.PVEOf(version)
	if known.Major == 0 {
		return r, fmt.Errorf("PVE version %q is neither 8 nor 9", version)
	}
	r.Codename, r.Debian, r.Kernel, r.Hash = known.Suite, known.Debian, known.Kernel, known.Hash
	r.Packages = []Package{{"proxmox-ve", minor}, {"pve-manager", version}}
	for _, p := range known.Packages {
		r.Packages = append(r.Packages, Package(p))
	}
	r.applyHistory()
	return r, nil
}
