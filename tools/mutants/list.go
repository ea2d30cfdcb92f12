package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
)

const listFolder = "tools/mutants/safeguards"

// safeguard is an entry of a list.
type safeguard struct {
	place       string // of the entry, as FILE:LINE
	prevents    string
	file        string
	test        string // may name a subtest, as TestName/sub_test
	testFolder  string // "" if the test is in the file's own package
	text        string
	replacement string
}

// load reads the lists of some topics, or of all.
func load(root string, topics []string) ([]safeguard, error) {
	if len(topics) == 0 {
		files, err := os.ReadDir(filepath.Join(root, listFolder))
		if err != nil {
			return nil, fmt.Errorf("%w: run this at the top of the repository", err)
		}
		for _, file := range files {
			topics = append(topics, strings.TrimSuffix(file.Name(), ".txt"))
		}
	}
	var all []safeguard
	for _, topic := range topics {
		name := path.Join(listFolder, topic+".txt")
		text, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			return nil, fmt.Errorf("topic %q: %w", topic, err)
		}
		safeguards, err := parse(name, string(text))
		if err != nil {
			return nil, err
		}
		all = append(all, safeguards...)
	}
	return all, nil
}

func parse(name, text string) ([]safeguard, error) {
	var all []safeguard
	lines := strings.Split(text, "\n")
	for next := 0; next < len(lines); {
		if lines[next] == "" {
			next++
			continue
		}
		s := safeguard{place: fmt.Sprintf("%s:%d", name, next+1)}
		for _, field := range []struct {
			word  string
			value *string
		}{{"#", &s.prevents}, {"file", &s.file}, {"test", &s.test}, {"-", &s.text}, {"+", &s.replacement}} {
			var word string
			if next < len(lines) {
				word, *field.value, _ = strings.Cut(lines[next], " ")
			}
			next++
			if word != field.word {
				return nil, fmt.Errorf("%s:%d: expected a line that begins with %q", name, next, field.word)
			}
			if *field.value == "" && word != "+" {
				return nil, fmt.Errorf("%s:%d: nothing follows %q", name, next, word)
			}
		}
		if folder, test, isElsewhere := strings.Cut(s.test, " "); isElsewhere {
			s.testFolder, s.test = folder, test
		}
		all = append(all, s)
	}
	return all, nil
}

// folder is the test's package, as `go test` takes it.
func (s safeguard) folder() string { return "./" + path.Clean(cmp.Or(s.testFolder, path.Dir(s.file))) }

// mutate returns the file without the safeguard.
func (s safeguard) mutate(root string) (string, error) {
	source, err := os.ReadFile(filepath.Join(root, s.file))
	if err != nil {
		return "", err
	}
	return s.replaceIn(string(source))
}

func (s safeguard) replaceIn(source string) (string, error) {
	if s.text == s.replacement {
		return "", errors.New("the replacement changes nothing")
	}
	if count := strings.Count(source, s.text); count != 1 {
		return "", fmt.Errorf("%s has `%s` %d times, not once: update the entry", s.file, s.text, count)
	}
	return strings.Replace(source, s.text, s.replacement, 1), nil
}

func groupBy(safeguards []safeguard, key func(safeguard) string) map[string][]safeguard {
	groups := map[string][]safeguard{}
	for _, s := range safeguards {
		groups[key(s)] = append(groups[key(s)], s)
	}
	return groups
}
