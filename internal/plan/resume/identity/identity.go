// Package identity digests the evaluated arguments of a task, so that a resume can tell which tasks were edited.
package identity

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"reflect"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
)

// An identity is a short text in the journal that stands for a task's arguments. It has one of these forms:
//
//	DIGEST        The arguments contain no secret.
//	KEYID:DIGEST  They may contain a secret. Many people can read the journal, so the digest is made with a key that
//	              stays on the controller. KEYID tells which key that was.
//	PART+PART     The task has a template that reads further files. The first part stands for the arguments, and the
//	              second for the rendered text. Each part has one of the forms above.
//
// Earlier releases never recorded a second part.
const (
	keySeparator  = ":"
	partSeparator = "+"
)

// keyName is the name of the run's key in Digester.Store.
const keyName = "identity key"

// These limits apply to the hashing in digest.go.
const (
	// largeFile is the size above which a source file is identified by its size and time, to avoid reading it twice.
	largeFile = 4 << 20
	// longText is the length above which a text is treated as a secret without being searched for one.
	longText = 4 << 10
)

// Digester computes the identities of one run. It is safe for concurrent use.
type Digester struct {
	// Store keeps the key. It may be nil.
	Store progress.Outputs

	keyOnce sync.Once
	key     []byte
	// sources has the digests of local files by their paths, and suspect says by digest whether arguments look secret.
	sources, suspect sync.Map
}

// Of returns the identity of a module's arguments. The identity of a sensitive task always uses the key.
func (d *Digester) Of(args any, sensitive bool) string {
	identity := d.partOf(args, sensitive)
	if rendered, readsFiles := renderingOf(args); readsFiles {
		identity += partSeparator + d.partOf(rendered, IsKeyed(identity))
	}
	return identity
}

func (d *Digester) partOf(args any, forceKey bool) string {
	digest, mayHaveSecret := d.digest(args)
	if mayHaveSecret || forceKey {
		return d.Keyed(digest)
	}
	return digest
}

// Keyed digests a text with the run's key, and returns KEYID:DIGEST.
func (d *Digester) Keyed(text string) string {
	d.keyOnce.Do(d.loadKey)
	keyID := sha256.Sum256(d.key)
	mac := hmac.New(sha256.New, d.key)
	mac.Write([]byte(text))
	return fmt.Sprintf("%x%s%x", keyID[:4], keySeparator, mac.Sum(nil)[:4])
}

// loadKey uses the stored key if there is one. Otherwise it creates a key, and stores it for a resume.
func (d *Digester) loadKey() {
	d.key = []byte(rand.Text())
	if d.Store == nil {
		return
	}
	if stored, _ := d.Store.LoadOutputs(keyName); len(stored) > 0 {
		d.key = stored
		return
	}
	_ = d.Store.SaveOutputs(keyName, d.key) // without the key, a comparison gives Unknown
}

// IsKeyed reports whether an identity belongs to arguments that may be secret.
func IsKeyed(identity string) bool { return strings.Contains(identity, keySeparator) }

// Renderer is implemented by arguments with a template, which may read further files.
type Renderer interface {
	// TextFromFiles renders the template. It reports false if the template reads no file, or cannot be rendered.
	TextFromFiles() (secret.Text, bool)
}

// rendering is the input for the second part of an identity.
type rendering struct{ Text secret.Text }

func renderingOf(args any) (r rendering, readsFiles bool) {
	if template, ok := args.(Renderer); ok {
		r.Text, readsFiles = template.TextFromFiles()
	}
	return r, readsFiles
}

// Match is the result of a comparison.
type Match int

// The results. Unknown means that no identity was recorded, or that its key is on another controller.
const (
	Same Match = iota
	Different
	Unknown
)

// Compare tells whether a task's present arguments are those for which an identity was recorded.
func (d *Digester) Compare(recorded string, args any) Match {
	ofArguments, ofText, hasText := strings.Cut(recorded, partSeparator)
	if match := d.comparePart(ofArguments, args); match != Same || !hasText {
		return match
	}
	rendered, _ := renderingOf(args)
	return d.comparePart(ofText, rendered)
}

func (d *Digester) comparePart(recorded string, args any) Match {
	present, _ := d.digest(args)
	if keyID, _, isKeyed := strings.Cut(recorded, keySeparator); isKeyed {
		present = d.Keyed(present)
		if hasSameKey := strings.HasPrefix(present, keyID); !hasSameKey {
			return Unknown
		}
	}
	switch recorded {
	case "":
		return Unknown
	case present:
		return Same
	}
	return Different
}

// Equal compares two identities from the same controller. The recorded one may lack its second part.
func Equal(recorded, present string) bool {
	return recorded == present || strings.HasPrefix(present, recorded+partSeparator)
}

// HasSource reports whether arguments name a local file or directory.
func HasSource(args any) bool {
	v := reflect.Indirect(reflect.ValueOf(args))
	if v.Kind() != reflect.Struct {
		return false
	}
	for i := range v.NumField() {
		if v.Field(i).Type() == reflect.TypeFor[schema.Path]() && !v.Field(i).IsZero() {
			return true
		}
	}
	return false
}
