package identity

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

// This file hashes the arguments of a task by reflection, including the contents of the local files that they name. A
// resume compares the digest with the one in the journal to detect an edit, so the encoding is a stored format.
//
// Each plain value adds one line to the hash: env = { LANG = "C" } adds "env.LANG 1 C", with the value's length in the
// middle. The same walk looks for secrets, because a plain digest in the journal would let its readers guess them.

// digest hashes a module's argument struct. private reports that an argument is or looks like a secret.
func (d *Digester) digest(args any) (digest string, private bool) {
	e := &encoder{sum: sha256.New()}
	d.addFields(e, reflect.Indirect(reflect.ValueOf(args)))
	digest = hex.EncodeToString(e.sum.Sum(nil)[:8])
	looksSecret := d.anyLooksSecret(digest, e.texts)
	return digest, e.hasSecret || looksSecret
}

// anyLooksSecret searches texts for secrets that are not declared as such. d.suspect caches the result by their digest.
func (d *Digester) anyLooksSecret(digest string, texts []namedText) bool {
	if cached, known := d.suspect.Load(digest); known {
		found, _ := cached.(bool)
		return found
	}
	found := slices.ContainsFunc(texts, namedText.looksSecret)
	d.suspect.Store(digest, found)
	return found
}

type encoder struct {
	sum       hash.Hash
	texts     []namedText
	hasSecret bool // a value is declared as a secret
}

type namedText struct{ name, text string }

func (t namedText) looksSecret() bool {
	// The entry of a map has a name such as "env.PASSWORD", whose key can indicate a secret.
	if _, key, isEntry := strings.Cut(t.name, "."); isEntry && secret.ByName(key, t.text) {
		return true
	}
	assumedSecret := t.name == "stdin" || len(t.text) > longText // these are not searched
	return assumedSecret || secret.InText(t.text)
}

func (e *encoder) addText(name, text string, isSecret bool) {
	fmt.Fprintf(e.sum, "%s %d %s\n", name, len(text), text)
	e.texts = append(e.texts, namedText{name, text})
	e.hasSecret = e.hasSecret || isSecret
}

// addFields leaves out the arguments that are not set, so that an argument which a release adds changes no identity.
func (d *Digester) addFields(e *encoder, args reflect.Value) {
	if args.Kind() != reflect.Struct {
		return
	}
	for i := range args.NumField() {
		if args.Field(i).IsZero() {
			continue
		}
		field := args.Type().Field(i)
		name, _, _ := strings.Cut(field.Tag.Get("hcl"), ",")
		if field.Anonymous {
			d.addFields(e, args.Field(i))
		} else if field.IsExported() && name != "-" {
			d.addValue(e, name, args.Field(i))
		}
	}
}

// addValue encodes the types with a meaning of their own, and leaves all others to addByKind.
func (d *Digester) addValue(e *encoder, name string, v reflect.Value) {
	switch value := v.Interface().(type) {
	case *traits.Condition: // omitted: it only judges a command's result, and does not alter what the command does
	case secret.Text:
		e.addText(name, value.Reveal(), value.Sensitive())
	case secret.String:
		e.addText(name, value.Reveal(), true)
	case schema.Path: // a file or directory on the controller
		fmt.Fprintln(e.sum, name, d.sourceDigest(string(value)))
	case cty.Value:
		plain, marks := value.UnmarkDeep()              // a mark flags a secret
		data, _ := ctyjson.Marshal(plain, plain.Type()) // it fails only for unknown values
		e.addText(name, string(data), len(marks) > 0)
	default:
		d.addByKind(e, name, v)
	}
}

func (d *Digester) addByKind(e *encoder, name string, v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			d.addValue(e, name, v.Elem())
		}
	case reflect.Struct:
		fmt.Fprintln(e.sum, name)
		d.addFields(e, v)
	case reflect.Slice:
		for i := range v.Len() {
			d.addValue(e, name, v.Index(i))
		}
	case reflect.Map:
		values := map[string]reflect.Value{}
		for key, value := range v.Seq2() {
			values[fmt.Sprint(key)] = value
		}
		for _, key := range slices.Sorted(maps.Keys(values)) {
			d.addValue(e, name+"."+key, values[key])
		}
	default:
		e.addText(name, fmt.Sprint(v), false)
	}
}
