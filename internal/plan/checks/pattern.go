package checks

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// A user accepts a problem by its name, as in --accept zfs:pve1:rpool, or by a pattern such as "zfs:pve1:*". This file
// validates such names and matches them against problems. A name may end in a level, which says how bad the problem may
// be ("+2"), and in the time of one occurrence ("@…").

// pattern is the parsed name in an acceptance: SERIES[+LEVEL][@TIME], where the series is CHECK[:NODE][:SUBJECT].
type pattern struct{ series, level, at string }

func parsePattern(name string) (p pattern) {
	name, p.at, _ = strings.Cut(name, "@")
	p.series, p.level, _ = strings.Cut(presentName(name), "+")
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

// covers reports whether the name in an acceptance matches the problem, ignoring the problem's causes. A name also
// covers milder levels. A name without a time covers every occurrence. A final * also matches the level.
func covers(name string, p Problem) bool {
	e := entryOf(p.Check)
	if !p.Acceptable() || (e.Accept == ByFullName && strings.Contains(name, "*")) {
		return false
	}
	given := parsePattern(name)
	if !glob(given.series, p.series()) || (given.at != "" && !glob(given.at, p.At)) {
		return false
	}
	if given.level == "" {
		isMildest := p.Level <= 1
		return isMildest || strings.HasSuffix(given.series, "*")
	}
	level, ok := e.levelOf(given.level)
	return given.level == "*" || (ok && p.Level <= level)
}

// Validate refuses a name that could never accept a problem.
func Validate(name string) error {
	given := parsePattern(name)
	if given.series == "" {
		return errors.New("the name is empty; copy it from pxrun status or from the error message")
	}
	for _, r := range given.series + given.level + given.at {
		if r != '*' && r != safeRune(r) {
			return fmt.Errorf("%q contains %q, which is not valid in a problem name; specify one name at a time", name, r)
		}
	}
	check := CheckOf(name)
	if strings.Contains(check, "*") {
		reached := func(e Entry) bool { return e.Accept == ByPattern && glob(check, e.Name) }
		if !slices.ContainsFunc(All(), reached) {
			return fmt.Errorf("%q matches no check that a wildcard can accept; pxrun explain lists the checks", name)
		}
		return nil
	}
	e, err := Lookup(check)
	if err != nil {
		return err
	}
	return e.validate(name)
}

func (e Entry) validate(name string) error {
	given := parsePattern(name)
	level, knownLevel := e.levelOf(given.level)
	switch {
	case !(Problem{Check: e.Name, Level: level}).Acceptable():
		return fmt.Errorf("%q cannot be accepted; pxrun explain %s shows the reason", name, e.Name)
	case e.Accept == ByFullName && strings.Contains(name, "*"):
		return fmt.Errorf("%q: this check protects quorum or data, so a wildcard cannot accept it; write the full name: %s",
			name, strings.Join(e.Forms, " or "))
	case given.series == e.Name && !slices.Contains(e.Forms, e.Name):
		return fmt.Errorf("%q is a check name without a subject (the affected object); write %s", name, strings.Join(e.Forms, " or "))
	case !knownLevel && strings.Trim(given.level, "*") != "":
		return fmt.Errorf("%q has the unknown level %q; pxrun explain %s lists the levels", name, given.level, e.Name)
	}
	return nil
}

// Lookup finds a check. Its error suggests a similar name.
func Lookup(check string) (Entry, error) {
	if e, ok := catalogue()[check]; ok {
		return e, nil
	}
	if similar := diag.Suggest(check, lists.Map(All(), func(e Entry) string { return e.Name })); similar != "" {
		return Entry{}, fmt.Errorf("there is no check %q; did you mean %q?", check, similar)
	}
	return Entry{}, fmt.Errorf("there is no check %q; pxrun explain lists the checks", check)
}
