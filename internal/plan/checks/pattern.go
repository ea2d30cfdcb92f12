package checks

import (
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// A user accepts a problem by its name, as in --accept zfs:pve1:rpool, or by a pattern such as "zfs:pve1:*". This file
// parses such names and matches them against problems. The first word names a check, which has an Entry in the
// catalogue of checks.

// pattern is the parsed name in an acceptance: SERIES[+LEVEL][@TIME]. Each part may contain the wildcard *.
type pattern struct {
	series string // CHECK[:NODE][:SUBJECT], which says what is wrong and where
	level  string // how bad the problem may be, as a number or a word; "" for its mildest form
	at     string // the time of one occurrence; "" for all
}

func parsePattern(name string) (p pattern) {
	name, p.at, _ = strings.Cut(name, "@")
	p.series, p.level, _ = strings.Cut(translateFormerName(name), "+")
	return p
}

// CheckOf is the first part of a name.
func CheckOf(name string) string {
	check, _, _ := strings.Cut(parsePattern(name).series, ":")
	return check
}

// NodeOf is the node in a name; "" if the name has none, may have none, or has a wildcard there.
func NodeOf(name string) string {
	parts := strings.Split(parsePattern(name).series, ":")
	// The catalogue lists the forms of a name. "ha:x" may be "ha:NODE" or "ha:GUEST", so its node is not known.
	forms := lists.Filter(entryOf(parts[0]).Forms, func(form string) bool { return strings.Count(form, ":") == len(parts)-1 })
	lacksNode := func(form string) bool { return !strings.HasPrefix(form, parts[0]+":NODE") }
	if len(forms) == 0 || slices.ContainsFunc(forms, lacksNode) || strings.Contains(parts[1], "*") {
		return ""
	}
	return parts[1]
}

// glob matches a name in which * stands for any characters, including slashes.
func glob(pattern, name string) bool {
	const slash = "\x00"
	ok, _ := path.Match(strings.ReplaceAll(pattern, "/", slash), strings.ReplaceAll(name, "/", slash))
	return ok
}

// covers reports whether the name in an acceptance matches the problem itself, ignoring the problem's causes.
func covers(name string, p Problem) bool {
	check := entryOf(p.Check)
	hasForbiddenWildcard := check.Accept == ByFullName && strings.Contains(name, "*")
	if !p.Acceptable() || hasForbiddenWildcard {
		return false
	}
	given := parsePattern(name)
	return glob(given.series, p.series()) && given.coversTime(p.At) && given.coversLevel(check, p.Level)
}

func (p pattern) coversTime(at string) bool { return p.at == "" || glob(p.at, at) }

// coversLevel reports whether a problem is no worse than the pattern allows.
func (p pattern) coversLevel(check Entry, level int) bool {
	switch p.level {
	case "*":
		return true
	case "":
		isMildest := level <= 1
		return isMildest || strings.HasSuffix(p.series, "*") // the * of "zfs:*" also stands for any level
	}
	worstAllowed, known := check.levelOf(p.level)
	return known && level <= worstAllowed
}
