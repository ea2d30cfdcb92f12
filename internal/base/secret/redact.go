package secret

import (
	"slices"
	"strings"
	"sync"
)

// Redactor replaces secrets in text by Masked, in every form that programs and encodings commonly give them. The zero
// value knows none. It is safe for concurrent use; secrets may be added while others redact.
type Redactor struct {
	mu       sync.RWMutex
	all      *matcher
	commands *matcher // see RedactCommand
	known    map[needle]bool
	public   map[string]bool
	// learned is the state of Once. It is no sync.Map, because Go would compile that type's generic code again in each of the
	// hundred packages whose types lead to a Redactor.
	learned map[string]chan bool
	// files are the sources of the site's secrets, whether or not the run has read them.
	files []string
	// privateTexts are the arguments of AddPrivateFile.
	privateTexts []privateText
}

// AddFile makes the file of a secret known. A copy of it is then recognized in any encoding.
func (r *Redactor) AddFile(path string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.files, path) {
		r.files = append(r.files, path)
	}
}

// Files returns the paths that AddFile was given.
func (r *Redactor) Files() []string {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.Clone(r.files)
}

// NewRedactor makes a redactor that knows some secrets.
func NewRedactor(secrets ...String) *Redactor {
	r := &Redactor{}
	r.Add(secrets...)
	return r
}

// Add makes declared secrets known. They are masked however short they are; empty ones are left out.
func (r *Redactor) Add(secrets ...String) {
	for _, s := range secrets {
		if strings.TrimSpace(s.Reveal()) == "" {
			continue
		}
		for _, part := range parts(s.Reveal()) {
			r.add(needle{text: part})
		}
		r.addFields(s.Reveal())
	}
}

// maxNeedles bounds the memory of forms. Beyond it, derived values are masked only as they are.
const maxNeedles = 1 << 17

func (r *Redactor) add(n needle) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.known[n] {
		return
	}
	if r.all == nil {
		r.all, r.commands, r.known = newMatcher(), newMatcher(), map[needle]bool{}
	}
	r.known[n] = true
	if n.derived && len(r.all.seen) > maxNeedles {
		r.all.add(n)
		return
	}
	inCommands := !n.derived && distinctive(strings.TrimSpace(n.text))
	for _, f := range forms(n.text) {
		found := needle{text: f.text, word: n.word && f.text == n.text, derived: n.derived}
		r.all.add(found)
		r.all.addPieces(f)
		if inCommands {
			r.commands.add(found)
		}
	}
	for _, f := range tokens(n.text) {
		r.all.addPieces(f)
	}
}

// Public names texts that the site states openly, such as the names of hosts. A derived value that equals one is not masked.
func (r *Redactor) Public(texts ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.public == nil {
		r.public = map[string]bool{}
	}
	for _, text := range texts {
		r.public[text] = true
	}
}

// Once calls learn for a source of secrets until it reports success. Other callers wait for it.
func (r *Redactor) Once(source string, learn func() bool) {
	done := r.learnedState(source)
	done <- <-done || learn()
}

// learnedState returns a channel that holds whether a source has been learned. It is empty while a caller learns.
func (r *Redactor) learnedState(source string) chan bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.learned == nil {
		r.learned = map[string]chan bool{}
	}
	if r.learned[source] == nil {
		r.learned[source] = make(chan bool, 1)
		r.learned[source] <- false
	}
	return r.learned[source]
}

// Empty reports whether no secret is known.
func (r *Redactor) Empty() bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.all == nil
}

// Redact replaces every secret in a text, also those that it recognizes there. Secrets that overlap become one mask.
func (r *Redactor) Redact(text string) string {
	r.Recognize(text)
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.all.mask(text, r.public)
}

// RedactCommand is Redact for a command that is stored to be run later, which a mask destroys. No marked value can get into
// one, so what may match by chance is left: derived values, pieces, and short or common words.
func (r *Redactor) RedactCommand(text string) string {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.commands.mask(text, nil)
}
