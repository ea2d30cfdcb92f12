// Package sshd knows OpenSSH's server: which files make its configuration, and whom the settings that "sshd -T" prints let in.
// It leaves the meaning of the files to sshd itself.
package sshd

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// Main is the file that sshd reads first.
const Main = "/etc/ssh/sshd_config"

var (
	directive = lazy.Compile(`^\s*(\w+)[\s=]+(.*?)\s*$`)
	word      = lazy.Compile(`"[^"]*"|'[^']*'|#.*|\S+`)
)

// Directive splits a line into its keyword, in lower case, and its arguments.
func Directive(line string) (keyword string, args []string) {
	m := directive.FindStringSubmatch(line)
	if m == nil {
		return "", nil
	}
	for _, w := range word.FindAllString(m[2], -1) {
		if !strings.HasPrefix(w, "#") {
			args = append(args, strings.Trim(w, `"'`))
		}
	}
	return strings.ToLower(m[1]), args
}

// Includes returns the absolute patterns of the files that a text includes.
func Includes(text string) (patterns []string) {
	for line := range strings.Lines(text) {
		if keyword, args := Directive(line); keyword == "include" {
			for _, p := range args {
				if !path.IsAbs(p) {
					p = path.Join(path.Dir(Main), p)
				}
				patterns = append(patterns, p)
			}
		}
	}
	return patterns
}

// PersonalKeyFiles returns the key files of a text that belong to a user alone, under whichever Match they stand.
func PersonalKeyFiles(text string, u User) (files []string) {
	for line := range strings.Lines(text) {
		if keyword, args := Directive(line); keyword == "authorizedkeysfile" {
			for _, name := range args {
				if name != "none" && u.Expand(name) != (User{}).Expand(name) {
					files = append(files, u.Expand(name))
				}
			}
		}
	}
	return files
}

// Matches reports whether a path matches a pattern of the shell. A wildcard does not match a leading dot.
func Matches(pattern, file string) bool {
	matched, _ := path.Match(strings.ReplaceAll(pattern, "[!", "[^"), file) // a malformed pattern matches nothing
	return pattern == file || matched && (path.Base(file)[0] != '.' || path.Base(pattern)[0] == '.')
}

// Flat is a configuration as one text without Include, so that sshd can judge files that are not written yet.
type Flat []flatLine

type flatLine struct{ text, place string }

// block is the lines under one Match, or those before all.
type block struct {
	criteria []string
	lines    Flat
}

// Flatten joins the files, by path, that Main includes. A Match ends with its file, so the blocks move behind all other lines.
func Flatten(files map[string]string) Flat {
	blocks := []*block{{}}
	var read func(file string, outer *block, above []string)
	read = func(file string, outer *block, above []string) {
		above = append(above, file)
		in, number := outer, 0
		for text := range strings.Lines(files[file]) {
			number++
			line := flatLine{strings.TrimSuffix(text, "\n"), fmt.Sprintf("%s line %d", file, number)}
			switch keyword, args := Directive(text); {
			case keyword == "match" && len(args) > 0:
				in = outer.within(args, line)
				blocks = append(blocks, in)
			case keyword == "include" && len(args) > 0:
				for _, pattern := range Includes(text) {
					for _, other := range slices.Sorted(maps.Keys(files)) {
						if Matches(pattern, other) && slices.Contains(above, other) {
							in.lines = append(in.lines, flatLine{"IncludesItself yes", line.place}) // sshd rejects both
						} else if Matches(pattern, other) {
							read(other, in, above)
						}
					}
				}
			default:
				in.lines = append(in.lines, line)
			}
		}
	}
	read(Main, blocks[0], nil)
	var flat Flat
	for _, b := range blocks {
		flat = append(flat, b.lines...)
	}
	return flat
}

// within begins the block of a Match line. In a file that another block includes, the criteria of both must hold.
func (b *block) within(criteria []string, line flatLine) *block {
	if strings.EqualFold(criteria[0], "all") {
		criteria = nil
	}
	criteria = slices.Concat(b.criteria, criteria)
	if len(b.criteria) > 0 {
		line.text = `Match "` + strings.Join(criteria, `" "`) + `"`
	}
	return &block{criteria, Flat{line}}
}

func (f Flat) String() string {
	var b strings.Builder
	for _, line := range f {
		b.WriteString(line.text + "\n")
	}
	return b.String()
}

var stdinLine = lazy.Compile(`/dev/stdin:? line (\d+)`)

// Place puts the real files and lines into what sshd has said of the text on its standard input.
func (f Flat) Place(said string) string {
	return stdinLine.ReplaceAllStringFunc(said, func(at string) string {
		if n, _ := strconv.Atoi(stdinLine.FindStringSubmatch(at)[1]); n >= 1 && n <= len(f) {
			return f[n-1].place
		}
		return at
	})
}
