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
// changed. This file supplies two kinds of evidence by which pxrun can name such a difference:
//
//   - Document.Inputs has keyed hashes of the arguments and the environment. Comparing them needs the same key.
//   - A checkout.Reads, if the context has one, is told of every file and value that the loader reads, so that another
//     checkout of the site can be compared with this one.

// Inputs returns an HMAC of each runbook argument, as "--arg NAME", and of each environment variable that env() has found, as
// "$NAME". The result is never nil.
func (d *Document) Inputs(key []byte) map[string]string {
	prints := make(map[string]string, len(d.inputs))
	for name, sum := range d.inputs {
		h := hmac.New(sha256.New, key)
		_, _ = h.Write(append(sum[:], name...)) // a hash does not fail
		prints[name] = hex.EncodeToString(h.Sum(nil))
	}
	return prints
}

// recordReads gives the site's source files to the checkout.Reads, and subscribes it to all later reads.
func (l *loader) recordReads() {
	reads := checkout.Of(l.ctx)
	for _, name := range l.src.order {
		path := l.src.open(name)
		reads.File(path, l.src.files[name].Bytes)
	}
	// These two sets grow while expressions are evaluated. Each passes its new entries to its callback `also`.
	filesRead, argumentsAndEnvironment := l.around.seen, l.around.inputs
	filesRead.also = reads.File
	argumentsAndEnvironment.also = func(name string, value []byte) { reads.Value(name, checkout.Private, value) }
}

// recordVariable gives a variable's value to the checkout.Reads.
func (l *loader) recordVariable(v *Variable) {
	reads := checkout.Of(l.ctx)
	if reads == nil {
		return
	}
	kind := checkout.Public
	if v.Sensitive || secret.Is(v.Value) {
		kind = checkout.Private // Store a hash that is too short to reveal the value.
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
