package runbooks

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hcldec"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/words"
	"github.com/zclconf/go-cty/cty"
)

// explain makes HCL's messages those of this language.
func (a *arguments) explain(diags diag.List) diag.List {
	var better diag.List
	for _, d := range clean(diags) {
		if diag.IsMissing(d) || (d.Subject != nil && overlaps(a.wrong, *d.Subject)) {
			continue // said elsewhere, and better: by the module's declaration, or before the evaluation
		}
		better = append(better, a.placeOf(d).explain(diag.List{d})...)
	}
	return better
}

// placeOf finds the innermost block of the arguments that a problem is in.
func (a *arguments) placeOf(d *hcl.Diagnostic) bodyPlace {
	args := a.module.Args()
	p := bodyPlace{what: fmt.Sprintf("The module %q", a.module.Spec().Name), body: a.body, schema: hcldec.ImpliedSchema(args.Spec()), at: a.body.MissingItemRange()}
	p.owner = a.module.Spec().Name
	p.words = words.In(a.module.Spec().Name, args)
	if len(p.schema.Attributes) > 12 {
		p.more = fmt.Sprintf(" See `pxrun modules show %s`.", a.module.Spec().Name)
	}
	for _, name := range commonAttributes {
		p.schema.Attributes = append(p.schema.Attributes, hcl.AttributeSchema{Name: name})
	}
	p.schema.Blocks = append(p.schema.Blocks, commonBlocks...)
	syntax, ok := a.body.(*hclsyntax.Body)
	for ok && d.Subject != nil {
		inner := blockAround(syntax, *d.Subject)
		if inner == nil {
			break
		}
		name := cmp.Or(generatedBlockType(inner), inner.Type)
		if inner.Type == "dynamic" {
			inner = blockAround(inner.Body, *d.Subject)
		}
		f, known := args.Field(name)
		if inner == nil || !known || !f.Block {
			break
		}
		syntax, args = inner.Body, f.Body
		p = bodyPlace{
			what: "The " + name + " block", body: inner.Body, schema: hcldec.ImpliedSchema(args.Spec()), at: inner.DefRange(),
			words: p.words.Block(name),
		}
	}
	return p
}

// blockAround is the block of a body that a place is inside the braces of.
func blockAround(body *hclsyntax.Body, at hcl.Range) *hclsyntax.Block {
	for _, b := range body.Blocks {
		if b.Body.SrcRange.Filename == at.Filename && b.Body.SrcRange.ContainsPos(at.Start) && at.Start.Byte > b.OpenBraceRange.Start.Byte {
			return b
		}
	}
	return nil
}

// follows tells a problem that only follows from a misspelt name.
func (a *arguments) follows(e *schema.Error, diags diag.List) bool {
	for _, d := range diags {
		if !diag.IsMisspelt(d) {
			continue
		}
		if e.Whole {
			return true // the module judges all of its arguments at once, and one of them is not what was meant
		}
		p := a.placeOf(d)
		missing := e.Summary == diag.MissingArgument || e.Summary == diag.MissingBlock
		if len(e.Path) == 0 || !missing {
			continue
		}
		name, isBlock, ok := p.nameAt(d)
		last, isAttr := e.Path[len(e.Path)-1].(cty.GetAttrStep)
		if ok && isAttr && (name == last.Name || slices.Contains(p.suggestedNames(name, isBlock), last.Name)) {
			return true
		}
	}
	return false
}

// detail adds to a secret in the wrong place which arguments take one, and to a wrong value what other tools mean by
// the argument's name: template = "local:…" is an image.
func (a *arguments) detail(e *schema.Error) string {
	wrong := e.Summary == diag.WrongType || e.Summary == diag.InvalidValue
	if wrong && len(e.Path) == 1 && !strings.Contains(e.Detail, "Did you mean") {
		step, _ := e.Path[0].(cty.GetAttrStep)
		if m, _ := words.In(a.module.Spec().Name, a.module.Args()).Listed(step.Name); m.Form != "" && m.Name != step.Name {
			return e.Detail + didYouMean(m.Form, "")
		}
	}
	if e.Summary != diag.PlainSecret {
		return e.Detail
	}
	var takers []string
	for _, f := range a.module.Args().Fields() {
		if f.Secret {
			takers = append(takers, f.Name)
		}
	}
	if len(takers) == 0 {
		return fmt.Sprintf("%s The module %q has no argument that accepts secrets.", e.Detail, a.module.Spec().Name)
	}
	return fmt.Sprintf("%s The module %q accepts secrets in %s.", e.Detail, a.module.Spec().Name, enumerate(takers))
}

// checkName lets arguments judge the task's own name, which is the default for that of what many modules make.
func (a *arguments) checkName(args any) diag.List {
	judge, ok := args.(interface{ ValidateTask(name string) error })
	if !ok {
		return nil
	}
	if err := judge.ValidateTask(a.task); err != nil {
		return diag.Error("Unusable name", fmt.Sprintf("The task's name is also used for the object that the task creates: %v.", err), a.label)
	}
	return nil
}

// checkScripts lets arguments read the scripts that they name, and remembers those for the digest of the document.
func (a *arguments) checkScripts(args any) diag.List {
	scripts, ok := args.(interface {
		CheckScripts(uses func(path string, text []byte)) *schema.Error
	})
	if !ok {
		return nil
	}
	if e := scripts.CheckScripts(a.seen.add); e != nil {
		return diag.Error(e.Summary, e.Detail, a.module.Args().RangeOf(a.body, e.Path))
	}
	return nil
}

// scriptWarnings are the likely mistakes in the scripts that arguments name.
func (a *arguments) scriptWarnings(args any) diag.List {
	var diags diag.List
	if scripts, ok := args.(interface{ ScriptWarnings() []*schema.Error }); ok {
		for _, e := range scripts.ScriptWarnings() {
			diags = append(diags, diag.Warning(e.Summary, e.Detail, a.module.Args().RangeOf(a.body, e.Path))...)
		}
	}
	return diags
}

// habitWarnings are for the arguments that mean something else in Ansible.
func (a *arguments) habitWarnings(args any, written cty.Value) (diags diag.List) {
	habits, ok := args.(interface {
		HabitWarnings(written map[string]cty.Value) []*schema.Error
	})
	if !ok || !written.IsKnown() {
		return nil
	}
	written, _ = written.UnmarkDeep()
	for _, e := range habits.HabitWarnings(written.AsValueMap()) {
		diags = append(diags, diag.Warning(e.Summary, e.Detail, a.module.Args().RangeOf(a.body, e.Path))...)
	}
	return diags
}

// checkHosts reports hosts that an argument names and the inventory does not have, and hosts that are no nodes where only a
// node of the runbook's cluster will do.
func (a *arguments) checkHosts(args any, locate locator) diag.List {
	return valuesOf(a.env.hostNames.check(a.module.Args(), args), locate)
}
