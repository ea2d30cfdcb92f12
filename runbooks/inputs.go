package runbooks

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/checkout"
)

// A saved plan is valid only for the inputs from which it was made: files, variables, arguments and the environment. This
// file collects them. Package checkout keeps their fingerprints in a recorder, which travels in the context.

// Inputs fingerprints the values that shaped a document but are not in its files: the runbook's arguments, as "--arg NAME",
// and the environment variables that env() found, as "$NAME". key is the HMAC key, as for Digest. The result is never nil.
func (d *Document) Inputs(key []byte) map[string]string {
	prints := make(map[string]string, len(d.inputs))
	for name, sum := range d.inputs {
		h := hmac.New(sha256.New, key)
		_, _ = h.Write(append(sum[:], name...)) // a hash does not fail
		prints[name] = hex.EncodeToString(h.Sum(nil))
	}
	return prints
}

// recordReads registers the site's files, and all files and inputs that are read later, with the context's checkout
// recorder. A saved plan uses that record to detect changed inputs.
func (l *loader) recordReads() {
	reads := checkout.Of(l.ctx)
	for _, name := range l.src.order {
		path := l.src.open(name)
		reads.File(path, l.src.files[name].Bytes)
	}
	files, values := l.around.seen, l.around.inputs // each calls its hook `also` on every later read
	files.also = reads.File
	values.also = func(name string, value []byte) { reads.Value(name, checkout.Private, value) }
}

// recordVariable registers a variable's value with the same recorder, if the context has one.
func (l *loader) recordVariable(v *Variable) {
	reads := checkout.Of(l.ctx)
	if reads == nil {
		return
	}
	kind := checkout.Public
	if v.Sensitive || secret.Is(v.Value) {
		kind = checkout.Private // its fingerprint is too short to identify the value
	}
	reads.Value("var."+v.Name, kind, canonical(v.Value))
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
