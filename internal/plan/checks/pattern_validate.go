package checks

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// This file validates the problem names that a user accepts, as in --accept zfs:pve1:rpool. A name has the form
// CHECK[:NODE][:SUBJECT][+LEVEL][@TIME], and its part before the level is the series. The check's Entry in the catalogue
// lists the valid Forms, and its Accept says whether the wildcard * is allowed (ByPattern) or not (ByFullName).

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
		acceptedByWildcard := func(e Entry) bool { return e.Accept == ByPattern && glob(check, e.Name) }
		if !slices.ContainsFunc(All(), acceptedByWildcard) {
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
