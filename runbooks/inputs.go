package runbooks

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/checkout"
)

// Suppose that a plan is saved with $REGION set to "eu", and applied with "us". The plan is then stale, although no file has
// changed. To name such a difference, pxrun records the inputs of a load in two ways:
//
//   - Document.Inputs returns keyed hashes of the arguments and the environment. Comparing them needs the same key.
//   - A caller may put a recorder, checkout.Reads, into the context. The loader reports every file and value that it reads to
//     the recorder, so that this copy of the site can be compared with a copy on another machine.

// Inputs maps the name of each input to an HMAC of its value. The name is "--arg NAME" for a runbook argument, and "$NAME" for
// an environment variable that env() has found. The result is never nil.
func (d *Document) Inputs(key []byte) map[string]string {
	hashes := make(map[string]string, len(d.inputs))
	for name, valueDigest := range d.inputs {
		h := hmac.New(sha256.New, key)
		_, _ = h.Write(append(valueDigest[:], name...)) // a hash does not fail
		hashes[name] = hex.EncodeToString(h.Sum(nil))
	}
	return hashes
}

// recordReads reports the site's source files to the recorder, and arranges for all later reads to be reported too.
func (l *loader) recordReads() {
	recorder := checkout.Of(l.ctx)
	for _, name := range l.src.order {
		path := l.src.open(name)
		recorder.File(path, l.src.files[name].Bytes)
	}
	// Functions such as file() and env() add what they read to these two sets. Each set calls its field `also` for every addition.
	filesRead, argumentsAndEnvironment := l.around.seen, l.around.inputs
	filesRead.also = recorder.File
	argumentsAndEnvironment.also = func(name string, value []byte) { recorder.Value(name, checkout.Private, value) }
}

// recordVariable reports a variable's value to the recorder, if there is one.
func (l *loader) recordVariable(v *Variable) {
	recorder := checkout.Of(l.ctx)
	if recorder == nil {
		return
	}
	kind := checkout.Public
	if v.Sensitive || secret.Is(v.Value) {
		kind = checkout.Private // Store a hash that is too short to reveal the value.
	}
	recorder.Value("var."+v.Name, kind, canonical(v.Value))
}

// SensitiveArgument reports whether a runbook declares the argument as sensitive.
func (d *Document) SensitiveArgument(runbook, name string) bool {
	return slices.ContainsFunc(d.Runbooks, func(rb RunbookInfo) bool {
		return rb.Name == runbook && slices.ContainsFunc(rb.Arguments, func(a Argument) bool { return a.Name == name && a.Sensitive })
	})
}

// givenArguments returns the command line's arguments as NAME=VALUE, without duplicates and sensitive arguments.
func (l *loader) givenArguments(declared []*Variable) (given []string) {
	values := map[string]string{}
	for _, argument := range l.opts.Arguments {
		values[argument.Name] = argument.Value
	}
	for _, v := range declared {
		if value, ok := values[v.Name]; ok && !v.Sensitive {
			given = append(given, v.Name+"="+value)
		}
	}
	return given
}
