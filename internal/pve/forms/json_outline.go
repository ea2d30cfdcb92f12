package forms

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"io"
	"slices"
	"strings"
)

// outline has the requirements of a document as a tree. It checks ordinary answers in one pass, without decoding them: the status of
// the HA manager is long, and is new in each round.
type outline struct {
	members map[string]*outline
	// required has a bit for each member that must be there. bit is the one of this outline in its parent.
	required, bit uint64
	each          *outline
	words         []string
}

func outlineOf(requirements []string) *outline {
	root := &outline{}
	for _, requirement := range requirements {
		path, words, _ := strings.Cut(requirement, "=")
		o := root
		for step := range strings.SplitSeq(path, ".") {
			o = o.child(step)
		}
		if words != "" {
			o.words = strings.Split(words, "|")
		}
	}
	return root
}

// child returns the outline for a step of a path, and adds it if it is new.
func (o *outline) child(step string) *outline {
	if step == "*" {
		if o.each == nil {
			o.each = &outline{}
		}
		return o.each
	}
	name, optional := strings.CutSuffix(step, "?")
	if o.members == nil {
		o.members = map[string]*outline{}
	}
	if o.members[name] == nil {
		o.members[name] = &outline{bit: 1 << len(o.members)}
	}
	if !optional {
		o.required |= o.members[name].bit
	}
	return o.members[name]
}

// clearlyDescribes is true only for a single object or array that meets all requirements. For anything unusual it is false.
func (o *outline) clearlyDescribes(text string) bool {
	d := jsontext.NewDecoder(bytes.NewBufferString(text), jsontext.AllowDuplicateNames(true))
	if kind := d.PeekKind(); (kind != '{' && kind != '[') || !o.fits(d) {
		return false
	}
	_, err := d.ReadToken()
	return errors.Is(err, io.EOF)
}

// fits reads the next value. A nil outline allows any.
func (o *outline) fits(d *jsontext.Decoder) bool {
	switch {
	case o == nil || (o.members == nil && o.each == nil && o.words == nil):
		_, err := d.ReadValue()
		return err == nil
	case o.words != nil:
		return o.members == nil && o.each == nil && o.fitsWord(d)
	case o.members != nil && o.each != nil:
		return false
	case d.PeekKind() == '{':
		return o.fitsObject(d)
	}
	return d.PeekKind() == '[' && o.members == nil && o.fitsArray(d)
}

func (o *outline) fitsWord(d *jsontext.Decoder) bool {
	value, err := d.ReadValue()
	if err != nil {
		return false
	}
	if o.words[0] == "#" {
		return value.Kind() == '0'
	}
	return slices.Contains(o.words, string(bytes.Trim(value, `"`)))
}

func (o *outline) fitsObject(d *jsontext.Decoder) bool {
	var seen uint64
	_, err := d.ReadToken()
	for err == nil && d.PeekKind() == '"' {
		var name jsontext.Value
		if name, err = d.ReadValue(); err != nil || bytes.ContainsRune(name, '\\') {
			return false
		}
		inner := o.each
		if member := o.members[string(name[1:len(name)-1])]; member != nil {
			inner = member
			seen |= member.bit
		}
		if !inner.fits(d) {
			return false
		}
	}
	return err == nil && endsWith(d, '}') && seen&o.required == o.required
}

func (o *outline) fitsArray(d *jsontext.Decoder) bool {
	_, err := d.ReadToken()
	for err == nil && d.PeekKind() != ']' {
		if !o.each.fits(d) {
			return false
		}
	}
	return err == nil && endsWith(d, ']')
}

func endsWith(d *jsontext.Decoder, kind jsontext.Kind) bool {
	token, err := d.ReadToken()
	return err == nil && token.Kind() == kind
}
