package pve

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	debian "pault.ag/go/debian/version"
)

// Major returns the major number of a version such as "9.1.4" or "9.1.4~rc1"; 0 if it has none.
func Major(version string) int {
	digits := version[:len(version)-len(strings.TrimLeft(version, "0123456789"))]
	n, err := strconv.Atoi(digits)
	if err != nil {
		return 0
	}
	return n
}

// CompareVersions orders two package versions as dpkg does: by epoch, then upstream version, then revision.
func CompareVersions(a, b string) int {
	x, y := splitVersion(a), splitVersion(b)
	return slices.CompareFunc(x[:], y[:], comparePart)
}

// CompareKernels orders kernel releases as boot loaders do. A release is a name, and its last hyphen starts no
// revision: 6.14.8-2-bpo12-pve is older than 6.14.8-2-pve.
func CompareKernels(a, b string) int { return comparePart(a, b) }

// splitVersion returns the parts of [EPOCH:]UPSTREAM[-REVISION].
func splitVersion(version string) [3]string {
	epoch, rest, found := strings.Cut(version, ":")
	if !found {
		epoch, rest = "", version
	}
	if i := strings.LastIndexByte(rest, '-'); i >= 0 {
		return [3]string{epoch, rest[:i], rest[i+1:]}
	}
	return [3]string{epoch, rest, ""}
}

// comparePart returns -1, 0 or 1. It avoids debian.Parse, which rejects empty versions and those that start with a letter.
func comparePart(a, b string) int {
	return cmp.Compare(debian.Compare(debian.Version{Version: a}, debian.Version{Version: b}), 0)
}
