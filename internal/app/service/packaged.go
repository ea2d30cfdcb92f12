package service

import (
	"os"
	"path/filepath"
	"strings"
)

// PackageUnitDir is where the Debian package has its units. Those of the same name in UnitDir take precedence.
const PackageUnitDir = "/usr/lib/systemd/system"

// Packaged is the service that the Debian package ships. It has the name that "schedule install" gives the same site, so that
// the two never tick side by side.
func Packaged() Spec {
	root, files := Account{"root", "/root"}, []string{"/etc/pxrun"}
	return Spec{Name: Name(files), Program: "/usr/bin/pxrun", User: root, Files: files, StateDir: root.StateDir()}
}

// PackagedUnits are the units of Packaged. They are enabled without Install, so the service creates the state folder itself.
func PackagedUnits() []Unit {
	s := Packaged()
	adapt := strings.NewReplacer(`Written by "pxrun schedule install"`, "Part of the pxrun package",
		"\nExecStart=", "\nExecStartPre="+execLine("+", []string{"/bin/mkdir", "-p", "-m", "700", s.StateDir})+"\nExecStart=")
	units := []Unit{s.Service(), s.Timer()}
	for i := range units {
		units[i].Text = adapt.Replace(units[i].Text)
	}
	return units
}

// packagedInUse reports whether the package's own units are enabled and not overridden.
func packagedInUse() bool {
	s := Packaged()
	_, err := os.Lstat(filepath.Join(UnitDir, s.Name+".service"))
	return err != nil && s.enabled()
}
