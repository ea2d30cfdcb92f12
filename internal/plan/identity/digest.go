package identity

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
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

// digest hashes a module's argument struct. private reports that an argument is or looks like a secret.
func (d *Digester) digest(args any) (digest string, private bool) {
	e := &encoder{sum: sha256.New()}
	d.addFields(e, reflect.Indirect(reflect.ValueOf(args)))
	digest = hex.EncodeToString(e.sum.Sum(nil)[:8])
	suspect, known := d.suspect.Load(digest) // the same arguments are searched for secrets only once
	if !known {
		suspect = slices.ContainsFunc(e.texts, namedText.looksSecret)
		d.suspect.Store(digest, suspect)
	}
	isSuspect, _ := suspect.(bool)
	return digest, e.hasSecret || isSuspect
}

// encoder collects the values of arguments.
type encoder struct {
	sum       hash.Hash
	texts     []namedText
	hasSecret bool
}

type namedText struct{ name, text string }

func (t namedText) looksSecret() bool {
	// The entry of a map has a name such as "env.PASSWORD", whose key can indicate a secret.
	if _, key, isEntry := strings.Cut(t.name, "."); isEntry && secret.ByName(key, t.text) {
		return true
	}
	return t.name == "stdin" || len(t.text) > longText || secret.InText(t.text)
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

func (d *Digester) addValue(e *encoder, name string, v reflect.Value) {
	switch value := v.Interface().(type) {
	case *traits.Condition: // it judges a command, and does not alter what the command does
	case secret.Text:
		e.addText(name, value.Reveal(), value.Sensitive())
	case secret.String:
		e.addText(name, value.Reveal(), true)
	case schema.Path:
		fmt.Fprintln(e.sum, name, d.sourceDigest(string(value)))
	case cty.Value:
		plain, marks := value.UnmarkDeep()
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

// sourceDigest digests the contents of a local file or directory. Its own path differs between controllers.
func (d *Digester) sourceDigest(source string) any {
	if digest, known := d.sources.Load(source); known {
		return digest
	}
	top, err := filepath.EvalSymlinks(source)
	if err != nil { // a built-in script, or an error that the module reports
		return source
	}
	sum := sha256.New()
	_ = filepath.WalkDir(top, func(file string, _ fs.DirEntry, _ error) error {
		fmt.Fprintf(sum, "%q %s\n", strings.TrimPrefix(file, top), fileDigest(file))
		return nil
	})
	digest, _ := d.sources.LoadOrStore(source, hex.EncodeToString(sum.Sum(nil)))
	return digest
}

func fileDigest(file string) string {
	info, err := os.Lstat(file)
	if err != nil || !info.Mode().IsRegular() {
		target, _ := os.Readlink(file)
		return target
	}
	if info.Size() > largeFile {
		return fmt.Sprint(info.Size(), info.ModTime().UnixNano())
	}
	data, _ := os.ReadFile(file) // the module reports an error
	return fmt.Sprintf("%x", sha256.Sum256(data))
}
