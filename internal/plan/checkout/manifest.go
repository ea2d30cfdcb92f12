package checkout

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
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
	// SumWithoutPath is set if the value contains the checkout's path. It is the fingerprint of the value without that path.
	SumWithoutPath string `json:"moved,omitempty"`
	Optional       bool   `json:"optional,omitempty"` // compared only if both checkouts have read it
	// ReadInPlan means that the input was read during planning, after the site was loaded.
	ReadInPlan bool `json:"late,omitempty"`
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

// SlowSum fingerprints a file that has a secret, for a record without a manifest. content must include a salt.
func SlowSum(name, content string) string { return new(Manifest).sum(slowMethod, name, content) }

// IsSlowSumOf reports whether sum is the SlowSum of a content.
func IsSlowSumOf(sum, name, content string) bool {
	return strings.HasPrefix(sum, slowMethod+":") && sum == SlowSum(name, content)
}

func (m *Manifest) matches(sum, name, content string) bool {
	method, _, ok := strings.Cut(sum, ":")
	return ok && m.sum(method, name, content) == sum
}

// withoutCheckoutPath replaces the checkout's paths in a value with placeholders, so that "/home/a/repo/site/key" and
// "/ci/repo/site/key" become equal. root is the site's present folder. If the plan was saved from a folder above the
// site, such as /home/a/repo, that folder moves with the site, and is replaced too.
func (m *Manifest) withoutCheckoutPath(root, value string) string {
	value = strings.ReplaceAll(value, root, "\x00root")
	savedFromAbove := folderContains(m.Dir, m.Root)
	movedDir := m.relocate(root, m.Dir) // /ci/repo in the example
	if savedFromAbove && movedDir != "/" {
		value = strings.ReplaceAll(value, movedDir, "\x00dir")
	}
	return value
}

// Manifest fingerprints what was read so far. redact shows which texts hold a secret.
func (r *Reads) Manifest(at Place, redact func(string) string) *Manifest {
	m := &Manifest{Place: at, Salt: rand.Text(), Files: map[string]Entry{}, Values: map[string]Entry{}}
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, in := range r.inputs {
		e := Entry{Optional: in.kind.optional(), ReadInPlan: in.readInPlan}
		method := methodFor(in, redact)
		if in.kind.isFile() {
			name = PathFrom(at.Root, name)
			e.Sum = m.sum(method, name, in.content)
			m.Files[name] = e
			continue
		}
		e.Sum = m.sum(method, name, in.content)
		if bare := m.withoutCheckoutPath(at.Root, in.content); bare != in.content {
			e.SumWithoutPath = m.sum(method, name, bare)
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
