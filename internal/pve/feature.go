package pve

import (
	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// Feature is an option, command or behaviour that a package has from some version on. Proxmox ships features between its
// releases, so the number of the release does not say whether a node has one.
type Feature struct{ Package, Since string }

// These features of Proxmox VE 9.3 came with updates of 9.2, by the changelog of pve-manager.
var (
	MatcherExpressions = Feature{Package: "pve-manager", Since: "9.2.26"}
	EnforcedIDs        = Feature{Package: "pve-manager", Since: "9.2.30"}
	TokenPolicy        = Feature{Package: "pve-manager", Since: "9.2.31"}
)

// In reports whether a node with these packages, as ParsePackages returns them, has the feature. A package that is not
// among them has no features; a version newer than any known has all.
func (f Feature) In(installed map[string]string) bool {
	version := installed[f.Package]
	return version != "" && CompareVersions(version, f.Since+"~") >= 0 // "~" includes backports such as 9.1.0~bpo12
}

// Saw describes what is installed, for a refusal: "pve-cluster 9.0.7".
func (f Feature) Saw(installed map[string]string) string {
	if version := installed[f.Package]; version != "" {
		return f.Package + " " + version
	}
	return "no fully installed " + f.Package
}

// Want describes what the feature needs: "pve-cluster 9.1.0 or newer".
func (f Feature) Want() string { return f.Package + " " + f.Since + " or newer" }

// Look is the command that shows the installed version.
func (f Feature) Look() string { return "dpkg-query -W " + f.Package }

// PackagesRead is the read "packages", to be added to a script that is sent anyway; ParsePackages reads its output. It exits
// with 1 if dpkg does not know one of the packages, and still lists the others.
func PackagesRead(names ...string) frame.Read {
	command := `dpkg-query -W -f '${Package} ${Version} ${db:Status-Status}\n'`
	for _, name := range names {
		command += " " + shellescape.Quote(name)
	}
	return frame.Read{Name: "packages", Seconds: readSeconds, Command: command}
}
