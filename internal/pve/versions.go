package pve

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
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

// comparePart compares numbers as numbers, and the text between them by weight.
func comparePart(a, b string) int {
	for a != "" || b != "" {
		var ta, tb string
		ta, a = cutWhile(a, func(c byte) bool { return !isDigit(c) })
		tb, b = cutWhile(b, func(c byte) bool { return !isDigit(c) })
		if c := compareText(ta, tb); c != 0 {
			return c
		}
		var na, nb string
		na, a = cutWhile(a, isDigit)
		nb, b = cutWhile(b, isDigit)
		na, nb = strings.TrimLeft(na, "0"), strings.TrimLeft(nb, "0")
		if c := cmp.Or(cmp.Compare(len(na), len(nb)), cmp.Compare(na, nb)); c != 0 {
			return c
		}
	}
	return 0
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func cutWhile(s string, keep func(byte) bool) (head, tail string) {
	i := 0
	for i < len(s) && keep(s[i]) {
		i++
	}
	return s[:i], s[i:]
}

func compareText(a, b string) int {
	for i := range max(len(a), len(b)) {
		if c := cmp.Compare(weight(a, i), weight(b, i)); c != 0 {
			return c
		}
	}
	return 0
}

// weight is the place of a character in Debian's order: ~, end of text, letters, everything else.
func weight(s string, i int) int {
	if i >= len(s) {
		return 0
	}
	c := s[i]
	switch {
	case c == '~':
		return -1
	case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z':
		return int(c)
	default:
		return int(c) + 256
	}
}
