package runbooks

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/checkout"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

// Digest identifies the sources of a document: the text of its files, of the files that its functions read, and the
// values of its variables and secrets. A plan made from other sources is stale. The key keeps a digest from being used
// to try out secrets; it belongs to the user's state folder and not into the plan. Without a key the values of secrets
// and sensitive variables are left out.
func (d *Document) Digest(key []byte) string {
	h, site := d.hashOfTexts(key), d.folder()
	reads := map[string][]byte{}
	for path, sum := range d.reads {
		reads[checkout.PathFrom(site, d.locate(path))] = sum[:]
	}
	for _, name := range slices.Sorted(maps.Keys(reads)) {
		hashPart(h, "read", name, reads[name])
	}
	for _, v := range d.Variables {
		if len(key) > 0 || !secret.Is(v.Value) {
			hashPart(h, "var", v.Name, canonical(v.Value))
		}
	}
	if len(key) > 0 {
		for _, name := range slices.Sorted(maps.Keys(d.secretText)) {
			hashPart(h, "secret", name, []byte(d.secretText[name].Reveal()))
		}
	}
	return hex.EncodeToString(h.Sum(nil))
}

func hashPart(h hash.Hash, kind, name string, value []byte) {
	fmt.Fprintf(h, "%s %d %d\n", kind, len(name), len(value))
	_, _ = io.WriteString(h, name)
	_, _ = h.Write(value)
}

// hashOfTexts begins a digest with the files. The documents of Shared hash them once for each key.
func (d *Document) hashOfTexts(key []byte) hash.Hash {
	begin := func() hash.Hash {
		h, site := hmac.New(sha256.New, key), d.folder()
		for _, name := range d.Names {
			hashPart(h, "file", checkout.PathFrom(site, d.locate(name)), d.Files[name].Bytes)
		}
		return h
	}
	once, _ := cmp.Or(d.texts, &sync.Map{}).LoadOrStore(string(key), sync.OnceValue(begin))
	if begun, ok := once.(func() hash.Hash)().(hash.Cloner); ok {
		if own, err := begun.Clone(); err == nil {
			return own
		}
	}
	return begin()
}

// folder is that of the first file, as an absolute path.
func (d *Document) folder() string {
	if len(d.Names) == 0 {
		return d.locate(".")
	}
	return filepath.Dir(d.locate(d.Names[0]))
}

// locate makes a path absolute: the same file may be named relative to the working directory when a plan is made, and
// in full when it is applied.
func (d *Document) locate(path string) string {
	if !filepath.IsAbs(path) {
		path = filepath.Join(d.base, path)
	}
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}

func canonical(v cty.Value) []byte {
	plain, _ := v.UnmarkDeep()
	if !plain.IsWhollyKnown() {
		return []byte("unknown")
	}
	raw, err := ctyjson.Marshal(plain, cty.DynamicPseudoType)
	if err != nil {
		return []byte(plain.Type().GoString())
	}
	return raw
}
