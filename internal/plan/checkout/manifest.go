package checkout

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/crypto/argon2"
)

// Place is where a site lies. Its paths are absolute.
type Place struct {
	// Root is the folder of the site's first path, Dir the working directory, and Home the user's home folder.
	Root string `json:"root"`
	Dir  string `json:"dir"`
	Home string `json:"home,omitempty"`
}

// Manifest holds a fingerprint of each input of a saved plan. It can be checked on any machine.
//
// Reads.Manifest creates it when a plan is saved. Before the plan is applied, Differences compares it with the files
// and values of the present checkout, which is the copy of the site that is used then.
type Manifest struct {
	Place
	// File is where the plan was saved.
	File string `json:"file"`
	// Fixed are the paths of the command line that do not move with the checkout.
	Fixed []string `json:"fixed,omitempty"`
	Salt  string   `json:"salt"`
	// Files is keyed by paths relative to Root.
	Files  map[string]Entry `json:"files"`
	Values map[string]Entry `json:"values,omitempty"`
}

// Entry is one input.
type Entry struct {
	Sum string `json:"sum"`
	// Moved is set if the value contains the checkout's path. It is the fingerprint of the value without that path.
	Moved    string `json:"moved,omitempty"`
	Optional bool   `json:"optional,omitempty"` // compared only if both checkouts have read it
	// Late means that the input was read during planning, after the site was loaded.
	Late bool `json:"late,omitempty"`
}

// The methods of fingerprints. Their names and parameters are part of the stored format.
const (
	fastMethod  = "sha256"      // for public contents
	slowMethod  = "argon2id"    // for a file with a secret: guessing the secret is expensive
	shortMethod = "argon2id-16" // for a secret value: 16 bits show an edit, but many wrong guesses match too
)

func (m *Manifest) sum(method, name, content string) string {
	salt := m.Salt + "\x00" + name + "\x00"
	if method == fastMethod {
		return fmt.Sprintf("%s:%x", method, sha256.Sum256([]byte(salt+content)))
	}
	const passes, memoryKiB, threads, length = 2, 19 << 10, 1, 32
	sum := argon2.IDKey([]byte(content), []byte(salt), passes, memoryKiB, threads, length)
	if method == shortMethod {
		sum = sum[:2]
	}
	return fmt.Sprintf("%s:%x", method, sum)
}

func (m *Manifest) matches(sum, name, content string) bool {
	method, _, ok := strings.Cut(sum, ":")
	return ok && m.sum(method, name, content) == sum
}

// withoutCheckoutPath replaces the path of the checkout at root with a placeholder in a value. If the site was inside
// the plan's working directory, that directory counts as the top of the checkout.
func (m *Manifest) withoutCheckoutPath(root, value string) string {
	value = strings.ReplaceAll(value, root, "\x00root")
	if top := m.relocate(root, m.Dir); inside(m.Dir, m.Root) && top != "/" {
		value = strings.ReplaceAll(value, top, "\x00dir")
	}
	return value
}

// Manifest fingerprints what was read so far. redact shows which texts hold a secret.
func (r *Reads) Manifest(at Place, redact func(string) string) *Manifest {
	m := &Manifest{Place: at, Salt: rand.Text(), Files: map[string]Entry{}, Values: map[string]Entry{}}
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, in := range r.inputs {
		e := Entry{Optional: in.kind.optional(), Late: in.late}
		method := methodFor(in, redact)
		if in.kind.isFile() {
			name = relative(at.Root, name)
			e.Sum = m.sum(method, name, in.content)
			m.Files[name] = e
			continue
		}
		e.Sum = m.sum(method, name, in.content)
		if bare := m.withoutCheckoutPath(at.Root, in.content); bare != in.content {
			e.Moved = m.sum(method, name, bare)
		}
		m.Values[name] = e
	}
	return m
}

// methodFor chooses how an input is fingerprinted. A file never gets a short fingerprint, because somebody could craft
// an edit that matches it.
func methodFor(in input, redact func(string) string) string {
	switch {
	case in.kind == Private, in.kind == Secret:
		return shortMethod
	case redact(in.content) == in.content: // it contains no secret
		return fastMethod
	case in.kind.isFile():
		return slowMethod
	}
	return shortMethod
}

// nameOf returns the manifest's key for a file of another checkout. It tries the same path relative to the site, the
// same absolute path, and the same path in the home folder.
func (m *Manifest) nameOf(at Place, path string) string {
	names := []string{relative(at.Root, path), relative(m.Root, path)}
	if inside(at.Home, path) {
		names = append(names, relative(m.Root, filepath.Join(m.Home, relative(at.Home, path))))
	}
	for _, name := range names {
		if _, known := m.Files[name]; known {
			return name
		}
	}
	return names[0]
}

// Differences lists the inputs that differ from those of the saved plan, without their values. Inputs that are read
// during planning count as missing only if planned is true.
func (m *Manifest) Differences(r *Reads, at Place, planned bool) (all []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	seen := map[string]bool{}
	for name, in := range r.inputs {
		var how string
		if in.kind.isFile() {
			name = m.nameOf(at, name)
			how = m.fileDiffers(name, in)
		} else {
			how = m.valueDiffers(name, in, at)
		}
		seen[name] = true
		if how != "" {
			all = append(all, name+" "+how)
		}
	}
	addMissing := func(entries map[string]Entry, how string) {
		for name, e := range entries {
			shouldBeRead := planned || !e.Late
			if shouldBeRead && !seen[name] && !e.Optional {
				all = append(all, name+" "+how)
			}
		}
	}
	addMissing(m.Files, "was read for the plan but is no longer used")
	addMissing(m.Values, "was set for the plan and is missing now")
	slices.Sort(all)
	return all
}

func (m *Manifest) fileDiffers(name string, in input) string {
	switch e, known := m.Files[name]; {
	case !known && in.kind.optional(), m.matches(e.Sum, name, in.content):
		return ""
	case !known:
		return "was not read for the plan"
	case in.content == unreadable:
		return "is missing or cannot be read"
	}
	return "has changed"
}

func (m *Manifest) valueDiffers(name string, in input, at Place) string {
	switch e, known := m.Values[name]; {
	case !known && in.kind.optional():
		return ""
	case !known:
		return "was not set for the plan"
	case m.matches(e.Sum, name, in.content), m.matches(e.Moved, name, m.withoutCheckoutPath(at.Root, in.content)):
		return ""
	}
	return "has a different value"
}
