package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// release is a commit, with the differences from it that are known.
type release struct {
	commit string
	known  []string
}

func parseReleases(text string) (all []release, err error) {
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		commit, begins := strings.CutPrefix(line, "release ")
		switch {
		case line == "" || line[0] == '#':
		case begins:
			all = append(all, release{commit: commit})
		case len(all) == 0:
			return nil, fmt.Errorf(`line %d stands before the first "release COMMIT"`, i+1)
		default:
			last := &all[len(all)-1]
			last.known = append(last.known, line)
		}
	}
	if len(all) == 0 {
		return nil, errors.New("it lists no release")
	}
	return all, nil
}

// judge lists the changes that are not known, and the known ones that no longer occur.
func (r release) judge(changes []string) (problems []string) {
	for _, change := range changes {
		if !slices.Contains(r.known, change) {
			problems = append(problems, change)
		}
	}
	for _, change := range r.known {
		if !slices.Contains(changes, change) {
			problems = append(problems, "listed, but no longer true: "+change)
		}
	}
	return problems
}
