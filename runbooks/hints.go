package runbooks

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/words"
)

// This file writes the "Did you mean …?" part of the error about an unknown argument or block. The receiver, bodyPlace,
// describes the HCL body with the error: p.known lists its valid block or argument names, and p.words translates the
// names that Terraform, Ansible and Proxmox VE use. A form is a suggestion as it is shown to the user.

// hint suggests a replacement for an unknown attribute or block name in the body that p describes. It prefers a close
// typo of a valid name, then the equivalent of another tool's name, and only then a looser match. For example, "sport"
// means source_ports, although it resembles "ports".
func (p bodyPlace) hint(name string, isBlock bool) string {
	var forms []string
	if typo := diag.Slip(name, p.known(isBlock)); typo != "" { // one wrong keystroke; diag.Suggest guesses more widely
		forms = append(forms, strconv.Quote(typo))
	}
	translation := p.meaning(name)
	if translation.Form != "" && !slices.Contains(forms, strconv.Quote(translation.Name)) {
		forms = append(forms, translation.Form)
	}
	if len(forms) > 0 || translation.Remark != "" {
		return didYouMean(strings.Join(forms, " or "), translation.Remark)
	}
	if hint := p.equivalent(name); hint != "" { // a whole sentence about another tool's feature, rather than a name
		return hint
	}
	return p.looseHint(name, isBlock)
}

// looseHint suggests a similar name of the same kind (block or argument), then one of the other kind, and otherwise
// lists the valid names.
func (p bodyPlace) looseHint(name string, isBlock bool) string {
	guess := diag.DidYouMean(name, p.known(isBlock))
	if ofOtherKind := diag.Suggest(name, p.known(!isBlock)); guess == "" && ofOtherKind != "" {
		guess = didYouMean(p.form(ofOtherKind, !isBlock), "")
	}
	guess = cmp.Or(guess, p.list(isBlock))
	if takesOptions := p.words.Open(); takesOptions {
		guess += fmt.Sprintf(" To set another Proxmox VE option, use options = { %s = … }.", name)
	}
	return guess
}

func didYouMean(form, remark string) string {
	if form != "" {
		form = " Did you mean " + form + "?"
	}
	return strings.TrimSuffix(form+" "+remark, " ")
}

// meaning looks up pxrun's equivalent for a name from another tool, such as Terraform or Ansible.
func (p bodyPlace) meaning(name string) words.Meaning {
	m, found := p.words.Meaning(name)
	if ours := synonyms[name]; !found && slices.Contains(p.known(false), ours) {
		return words.Meaning{Name: ours, Form: strconv.Quote(ours)}
	}
	return m
}

// suggestedNames are the known names that the hint offers. Callers do not report these as missing too.
func (p bodyPlace) suggestedNames(name string, isBlock bool) []string {
	known := p.known(isBlock)
	return []string{diag.Slip(name, known), cmp.Or(p.meaning(name).Name, diag.Suggest(name, known))}
}

// blockContentHint suggests pxrun's names for the arguments inside an invalid block, so that the user can fix
// everything in one edit.
func (p bodyPlace) blockContentHint(at hcl.Range) string {
	body, _ := p.body.(*hclsyntax.Body)
	if body == nil {
		return ""
	}
	i := slices.IndexFunc(body.Blocks, func(b *hclsyntax.Block) bool { return b.Range().Overlaps(at) })
	if i < 0 {
		return ""
	}
	// inside translates the argument names of pxrun's block with the same name or meaning. If pxrun has no such block, the
	// arguments are translated with p.words, as if they were written outside the block.
	inside := p.words.Block(body.Blocks[i].Type)
	if m, _ := p.words.Meaning(body.Blocks[i].Type); inside == nil {
		inside = m.Inside
	}
	if all := translations(body.Blocks[i], p.words, cmp.Or(inside, p.words)); len(all) > 0 {
		return " In this block, " + strings.Join(all, "; ") + "."
	}
	return ""
}

// translations returns "X becomes Y" for the arguments of b and its nested blocks. inside and around are the
// vocabularies of the block and of the enclosing body.
func translations(b *hclsyntax.Block, around, inside *words.Place) (all []string) {
	for _, name := range slices.Sorted(maps.Keys(b.Body.Attributes)) {
		// An explicit entry for BLOCK.ARGUMENT wins over the general meaning of the argument's name.
		m, ok := inside.Listed(b.Type + "." + name)
		if !ok {
			m, ok = around.Listed(b.Type + "." + name)
		}
		if !ok {
			m, _ = inside.Meaning(name)
		}
		renamed := m.Form != strconv.Quote(name)
		movesOutOfBlock := inside == around // pxrun has no such block
		if m.Form != "" && (renamed || movesOutOfBlock) {
			all = append(all, name+" becomes "+m.Form)
		}
	}
	for _, inner := range b.Body.Blocks {
		all = append(all, translations(inner, around, inside)...)
	}
	return all
}
