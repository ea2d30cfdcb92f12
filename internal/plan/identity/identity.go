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
	"github.com/pxrun/pxrun/internal/plan/progress"
)

const (
	// keyName is the name of the run's key in its stored outputs.
	keyName = "identity key"
	// largeFile is the size above which a source file is identified by its size and time, to avoid reading it twice.
	largeFile = 4 << 20
	// longText is the length above which a text is treated as a secret without being searched for one.
	longText = 4 << 10
)

// Match is the result of a comparison.
type Match int

// The results. Unknown means that no identity was recorded, or that its key is on another controller.
const (
	Same Match = iota
	Different
	Unknown
)

// Digester computes the identities of one run. An identity is a digest of a task's arguments. Identities go into the
// journal, which many people can read, so arguments that may be secret are digested with a key that stays on the
// controller. A Digester is safe for concurrent use.
type Digester struct {
	// Store keeps the key. It may be nil.
	Store progress.Outputs

	keyOnce sync.Once
	key     []byte
	// sources has the digests of local files by their paths, and suspect says by digest whether arguments look secret.
	sources, suspect sync.Map
}

// Renderer is implemented by arguments with a template, which may read further files. The identity of such arguments has
// a second part for the rendered text.
type Renderer interface {
	// TextFromFiles renders the template. It reports false if the template reads no file, or cannot be rendered.
	TextFromFiles() (secret.Text, bool)
}

// partSeparator precedes the second part of an identity. Earlier releases recorded only the first part.
const partSeparator = "+"

// rendering is the input for the second part of an identity.
type rendering struct{ Text secret.Text }

func renderingOf(args any) (r rendering, readsFiles bool) {
	if template, ok := args.(Renderer); ok {
		r.Text, readsFiles = template.TextFromFiles()
	}
	return r, readsFiles
}

// Of returns the identity of a module's arguments.
func (d *Digester) Of(args any, sensitive bool) string {
	identity := d.partOf(args, sensitive)
	if rendered, readsFiles := renderingOf(args); readsFiles {
		identity += partSeparator + d.partOf(rendered, IsKeyed(identity))
	}
	return identity
}

// IsKeyed reports whether an identity belongs to arguments that may be secret.
func IsKeyed(identity string) bool { return strings.Contains(identity, ":") }

// Equal compares two identities from the same controller. The recorded one may lack its second part.
func Equal(recorded, present string) bool {
	return recorded == present || strings.HasPrefix(present, recorded+partSeparator)
}

func (d *Digester) partOf(args any, sensitive bool) string {
	digest, private := d.digest(args)
	if private || sensitive {
		return d.Keyed(digest)
	}
	return digest
}

// Compare reports whether arguments have a recorded identity.
func (d *Digester) Compare(recorded string, args any) Match {
	ofArguments, ofText, hasText := strings.Cut(recorded, partSeparator)
	if match := d.comparePart(ofArguments, args); match != Same || !hasText {
		return match
	}
	rendered, _ := renderingOf(args)
	return d.comparePart(ofText, rendered)
}

func (d *Digester) comparePart(recorded string, args any) Match {
	digest, _ := d.digest(args)
	if keyID, _, isKeyed := strings.Cut(recorded, ":"); isKeyed {
		digest = d.Keyed(digest)
		if !strings.HasPrefix(digest, keyID) { // it was recorded with another key
			return Unknown
		}
	}
	switch recorded {
	case "":
		return Unknown
	case digest:
		return Same
	}
	return Different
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

// Keyed digests a text with the run's key. The result begins with the ID of that key.
func (d *Digester) Keyed(text string) string {
	d.keyOnce.Do(d.loadKey)
	keyID := sha256.Sum256(d.key)
	mac := hmac.New(sha256.New, d.key)
	mac.Write([]byte(text))
	return fmt.Sprintf("%x:%x", keyID[:4], mac.Sum(nil)[:4])
}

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
